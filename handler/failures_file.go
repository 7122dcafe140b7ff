package handler

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// failuresFile writes Config.FailuresFile. The zero value is ready for use.
type failuresFile struct {
	mu    sync.Mutex
	retry *time.Timer // writes the file again after an error; nil if the file is current

	isDropDue atomic.Bool // a write for dropped events is scheduled
}

// savedFailure is an entry of Config.FailuresFile. It holds either a failure, or the number of dropped events
// and the time of the latest drop.
type savedFailure struct {
	Failure
	DroppedCount uint64 `json:"Dropped,omitempty"`
	Version      string `json:",omitempty"`
}

const (
	// dropCountLifetime is how long the count of dropped events survives a restart. `status` reports dropped
	// events for the same time.
	dropCountLifetime = time.Hour

	// dropSaveDelay is the delay between a dropped event and the write of Config.FailuresFile, so that an overflow
	// causes few writes.
	dropSaveDelay = time.Second
)

// scheduleSave schedules a write of Config.FailuresFile after a dropped event. It does not wait, so the caller may hold
// the lock of a queue.
func (r *Runner) scheduleSave() {
	if r.config.FailuresFile != "" && !r.failuresFile.isDropDue.Swap(true) {
		time.AfterFunc(dropSaveDelay, r.saveDrops)
	}
}

// saveDrops writes Config.FailuresFile if a write for dropped events is scheduled.
func (r *Runner) saveDrops() {
	if r.failuresFile.isDropDue.Swap(false) {
		r.saveFailures()
	}
}

// saveRetryInterval is the pause before the next attempt after a failed write of Config.FailuresFile or
// Config.ValuesFile.
const saveRetryInterval = 30 * time.Second

// saveFailures writes the failures of all handlers to FailuresFile, keyed by handler title, because a restart
// fixes no failure. After an error it retries until the agent stops.
func (r *Runner) saveFailures() {
	if r.config.FailuresFile == "" {
		return
	}
	r.failuresFile.mu.Lock()
	defer r.failuresFile.mu.Unlock()
	all := make(map[string][]savedFailure)
	r.mu.RLock()
	for _, w := range r.handlers {
		for _, failure := range w.recentFailures.listFailures() {
			all[w.title] = append(all[w.title], savedFailure{Failure: failure, Version: failure.version})
		}
		if droppedAt := w.queue.lastDropped(); time.Since(droppedAt) < dropCountLifetime {
			_, count, _ := w.queue.counts()
			drops := savedFailure{Failure: Failure{Event: "dropped events", At: droppedAt}, DroppedCount: count}
			all[w.title] = append(all[w.title], drops)
		}
	}
	r.mu.RUnlock()
	content, err := json.Marshal(all)
	if err == nil {
		err = disk.Write(r.config.FailuresFile, content)
	}
	retry := r.failuresFile.retry
	switch {
	case err == nil && retry != nil:
		retry.Stop()
		r.failuresFile.retry = nil
	case err != nil && retry == nil:
		r.logger().Warn("cannot save the failures of handlers, and a restart would forget them", "error", err)
		r.failuresFile.retry = time.AfterFunc(saveRetryInterval, r.retrySavingFailures)
	}
}

func (r *Runner) retrySavingFailures() {
	if r.ctx.Err() != nil {
		return
	}
	r.saveFailures()
	r.failuresFile.mu.Lock()
	defer r.failuresFile.mu.Unlock()
	if r.failuresFile.retry != nil {
		r.failuresFile.retry.Reset(saveRetryInterval)
	}
}

// loadFailures reads the file that saveFailures has written. It ignores the failures of handlers that are gone.
func (r *Runner) loadFailures() {
	if r.config.FailuresFile == "" {
		return
	}
	content, err := os.ReadFile(r.config.FailuresFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var all map[string][]savedFailure
	if err == nil {
		err = json.Unmarshal(content, &all)
	}
	if err != nil {
		r.logger().Warn("cannot read the failures of handlers from before the restart", "error", err)
		return
	}
	for title, saved := range all {
		if w := r.findWorker(title); w != nil {
			w.restoreFailuresAndDrops(saved)
		}
	}
}

// restoreFailuresAndDrops restores the failures and the recently dropped events of a handler.
func (w *worker) restoreFailuresAndDrops(saved []savedFailure) {
	var failing []Failure
	for _, failure := range saved {
		if failure.DroppedCount == 0 {
			failure.version = failure.Version
			failing = append(failing, failure.Failure)
		} else if time.Since(failure.At).Abs() < dropCountLifetime {
			w.queue.restoreDropped(failure.DroppedCount, failure.At)
		}
	}
	w.recentFailures.restoreFailures(failing)
}
