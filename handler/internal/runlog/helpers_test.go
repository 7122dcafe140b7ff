package runlog

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var noLog = slog.New(slog.DiscardHandler)

// hasHistory reports that a job follows the values of each name.
func hasHistory(string) bool { return true }

func newStart(isIdempotent bool) Start {
	return Start{IsIdempotent: isIdempotent, Output: &Output{Begin: time.Now(), IsActive: true}}
}

// openLog opens the records of a host whose agent has run before, and writes nothing.
func openLog(t testing.TB, folder string) *Log {
	l := Open(Config{Folder: folder, HasRunBefore: true, BootID: "first"}, noLog)
	t.Cleanup(func() { l.Close() })
	return l
}

// startLog returns the records of a new host.
func startLog(t testing.TB, folder string) *Log {
	l := Open(Config{Folder: folder, BootID: "first"}, noLog)
	t.Cleanup(func() { l.Close() })
	check(t, l.Sync())
	return l
}

// newEvent returns an event that is alone in its batch.
func newEvent(number int) Delivery {
	now := time.Now()
	return Delivery{IsFromLog: true, Record: Record{
		ID: fmt.Sprintf("%030x00", number), Name: "deploy", Client: "alice", LTime: uint64(now.UnixMilli()),
		Expires: now.Add(5 * time.Minute).UnixMilli(),
	}}
}

func newQuery(number int) Delivery {
	event := newEvent(number)
	return Delivery{Record: Record{ID: event.ID, IsQuery: true, Client: event.Client, Expires: event.Expires}}
}

// deliverTo delivers an event to the jobs with these names.
func deliverTo(l *Log, d Delivery, names ...string) []Ref {
	var candidates []Candidate
	for _, name := range names {
		candidates = append(candidates, Candidate{Name: name, Title: name, IsIdempotent: true})
	}
	return l.Deliver(d, candidates)
}

func runJob(t testing.TB, l *Log, d Delivery, name string, result outcome.State) {
	t.Helper()
	ref := deliverTo(l, d, name)[0]
	if ref == (Ref{}) {
		t.Fatalf("event %s: got no job, want a queued job", d.ID)
	}
	check(t, l.Begin(ref, newStart(false)))
	l.setOutputLocked(ref, nil) // an output would keep the record
	l.End(ref, Result{State: result, End: time.Now()})
}

func listStates(l *Log, d Delivery) (states []outcome.State) {
	_, runs := l.Lookup(d.ID)
	for _, run := range runs {
		states = append(states, run.State)
	}
	return states
}

func checkStates(t testing.TB, l *Log, d Delivery, want ...outcome.State) {
	t.Helper()
	if got := listStates(l, d); !slices.Equal(got, want) {
		t.Errorf("event %s: got %q, want %q", d.ID, got, want)
	}
}

// checkNoStart delivers an event again, and expects that no job is queued.
func checkNoStart(t testing.TB, l *Log, d Delivery, names ...string) {
	t.Helper()
	for _, ref := range deliverTo(l, d, names...) {
		if ref != (Ref{}) {
			t.Errorf("got the queued job %v, want no start", ref)
		}
	}
}

// readLines returns the file without its reserve.
func readLines(t testing.TB, folder string) []byte {
	content, err := os.ReadFile(filepath.Join(folder, FileName))
	check(t, err)
	return bytes.TrimRight(content, "\x00")
}

func writeFile(t testing.TB, folder, name string, content []byte) {
	path := filepath.Join(folder, name)
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, content, 0o600))
}
