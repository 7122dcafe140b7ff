package handler

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// A run of a handler that is not idempotent is not repeated when the agent is killed
// during it. So that the operator hears of it, a small file beside the kept events says
// that it has begun, and is removed at its end. What is left at the next start was cut short.
//
// The file is not synced: it outlasts a kill at once, and a power cut when the file system
// has written its name, which takes a few seconds. Its name therefore says what matters,
// and its content, which may then be missing, the rest. An agent that does not know these
// files removes them at its start.

const traceSuffix = ".run"

// errCutShort is what became of such a run.
var errCutShort = errors.New("cut short: the agent ended during the run, which is not repeated")

// maxCutShort is how many of them are logged one by one.
const maxCutShort = 10

// leaveTrace writes the file of a run that begins. What it returns removes it. A run whose
// file cannot be written goes on without one.
func (w *worker) leaveTrace(e Event) (remove func()) {
	if _, err := hex.DecodeString(e.EventID); err != nil {
		return func() {} // it becomes a part of a path
	}
	path := filepath.Join(w.unfinishedDir, e.EventID+"-"+shortTitle(w.title)+traceSuffix)
	text, err := json.Marshal(storedEvent{Handler: w.title, Event: Event{
		Kind: e.Kind, Name: e.Name, LTime: e.LTime, Principal: e.Principal, EventID: e.EventID,
	}})
	if err == nil {
		if err = os.WriteFile(path, text, 0o600); errors.Is(err, fs.ErrNotExist) { // the first run of this home
			err = errors.Join(os.MkdirAll(w.unfinishedDir, 0o700), os.WriteFile(path, text, 0o600))
		}
	}
	if err != nil {
		w.logger.Debug("no trace of a run", "event_id", e.EventID, "err", err)
	}
	return func() { _ = os.Remove(path) } // one that stays is a line too many at the next start
}

// shortTitle stands for a handler in the name of a file.
func shortTitle(title string) string {
	sum := sha256.Sum256([]byte(title))
	return fmt.Sprintf("%x", sum[:4])
}

// reportCutShortRuns reports the runs that the last end of the agent cut short: in the log, the history and the failures of their
// handlers. It removes their files, so that each run is reported once.
func (r *Runner) reportCutShortRuns() {
	r.mu.RLock()
	handlers := r.handlers
	r.mu.RUnlock()
	count := 0
	for _, name := range r.leftoverFiles {
		id, isTrace := strings.CutSuffix(name, traceSuffix)
		if !isTrace {
			continue
		}
		path := filepath.Join(r.config.UnfinishedDir, name)
		begin := time.Now()
		if info, err := os.Lstat(path); err == nil {
			begin = info.ModTime()
		}
		k, err := readEventFile(path)
		id, handler, _ := strings.Cut(id, "-")
		event := k.Event.filterText()
		if err != nil {
			// A power cut has left only the name. Most runs with an id are for user events, but the log must not guess.
			k, event = storedEvent{Handler: "unknown", Event: Event{Kind: KindUser, EventID: id}}, ""
		}
		_ = os.Remove(path) // or it is named again
		result := Result{Handler: RemovedHandler, Event: k.Event, Started: true, ExitCode: -1, Err: errCutShort, Begin: begin}
		for _, w := range handlers {
			if shortTitle(w.title) == handler {
				k.Handler, result.counters, result.Program = w.title, w.handlerCounters, w.spec.Program
				r.noteUnfinished(w, k.Event, begin)
			}
		}
		if result.counters != nil {
			r.history.add(result)
		}
		if r.config.OnCutShort != nil {
			r.config.OnCutShort(k.Event)
		}
		if count++; count <= maxCutShort {
			r.logger().Warn("handler run was cut short when the agent was killed, and is not repeated",
				"handler", forLog(k.Handler), "event", event, "event_id", k.Event.EventID)
		}
	}
	if count > maxCutShort {
		r.logger().Warn("more handler runs were cut short; `secgossip handlers runs` shows them", "count", count-maxCutShort)
	}
}
