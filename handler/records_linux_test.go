package handler

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/test/disktest"
)

// newGatedSpec returns a handler that adds a line to dir/runs, and then waits for dir/go.
func newGatedSpec(t *testing.T, dir string) Spec {
	spec := everyEvent(script(t, fmt.Sprintf("echo run >> %s/runs; until [ -e %[1]s/go ]; do sleep 0.01; done", dir)))
	spec.Name = "deploy"
	spec.Settings.Writable = []string{dir}
	return spec
}

func awaitProgram(t *testing.T, dir string) {
	t.Helper()
	// The shell creates the file before it writes the line.
	waitUntil(t, "the program runs", func() bool { return fileExists(dir+"/runs") && read(t, dir+"/runs") != "" })
}

// The test restarts from a snapshot of the disk at each step of a run, and delivers the event again.
func TestKillAtAnyStepRunsNothingTwice(t *testing.T) {
	skipIfShort(t)
	for _, isIdempotent := range []bool{false, true} {
		dir := writableFolder(t)
		spec := newGatedSpec(t, dir)
		spec.Settings.Idempotent = isIdempotent
		first, results := newDisk(t), make(chan Result, 10)
		killed := map[string]*testDisk{"before anything": first.snapshot(t)}
		config := reportTo(results, spec)
		steps := []string{"queued", "start written"}
		config.Permit = func(Event) error {
			killed[steps[0]] = first.snapshot(t)
			steps = steps[1:]
			return nil
		}
		r := first.launch(t, config)
		deliver(r, oneEvent)
		awaitProgram(t, dir)
		running := first.snapshot(t)
		write(t, dir+"/go", "", 0o644)
		if got := receive(t, results); !got.Done() {
			t.Fatalf("the run that is not killed: %v, %s", got.Err, got.Stderr)
		}
		killed["running"] = running
		killed["ended"] = first.snapshot(t)
		deliver(r, oneEvent)
		killed["delivered again"] = first.snapshot(t)
		closeEngine(t, r)

		// want is the number of runs after a restart from each step.
		want := map[string]int{"before anything": 1, "queued": 1}
		if isIdempotent {
			want["start written"], want["running"] = 1, 1
		}
		for step, left := range killed {
			t.Run(fmt.Sprintf("%s, idempotent %t", step, isIdempotent), func(t *testing.T) {
				write(t, dir+"/runs", "", 0o666)
				for range 3 { // the second and third restart must add no run
					again := left.launch(t, reportTo(results, spec))
					deliver(again, oneEvent)
					collectEarlierResults(t, again, results)
					closeEngine(t, again)
				}
				// Subtract the three runs for member events, which have no id and always run.
				if got := strings.Count(read(t, dir+"/runs"), "run") - 3; got != want[step] {
					t.Errorf("run %d times after the restart, want %d", got, want[step])
				}
			})
		}
	}
}

// Threat L11: if the start cannot be recorded, the handler must not run, because it could run twice.
func TestNothingRunsWhenItsStartCannotBeWritten(t *testing.T) {
	d, results := newDisk(t), make(chan Result, 1)
	config := reportTo(results, everyEvent(script(t, "exit 0")))
	closeEngine(t, d.launch(t, config))
	restore := disktest.MakeUnreadable(t, filepath.Join(d.folder, runlog.FileName))
	r := d.launch(t, config)
	deliver(r, oneEvent)
	waitUntil(t, "the job cannot run", func() bool { return r.Stats()[0].Degraded != "" })
	if got := listFinishedRuns(r)[0].Output; got.HasStarted || !strings.Contains(got.Error, syscall.ELOOP.Error()) {
		t.Errorf("got a start: %t, and %v, want no start and the cause", got.HasStarted, got.Error)
	}
	restore()
	if got := receive(t, results); !got.Done() {
		t.Errorf("with a working disk: got %v, want a success", got.Err)
	}
	d.checkStates(t, oneEvent, outcome.Done)
}

// Two clients may choose the same id, and two handlers receive the same event.
func TestRunIsIdentifiedByHandlerClientAndEvent(t *testing.T) {
	skipIfShort(t)
	program := script(t, "exit 0")
	r := launch(t, Config{Specs: []Spec{everyEvent(program), everyEvent(program)}}) // two handlers
	other := oneEvent
	other.Principal = "bob"
	for _, e := range []Event{oneEvent, other, oneEvent, other} {
		deliver(r, e)
	}
	if !r.Drain(t.Context()) || len(listFinishedRuns(r)) != 4 {
		t.Errorf("got %d runs, want 4", len(listFinishedRuns(r)))
	}
}

func TestEventDoesNotRunAgainAfterItsHandlerWasEdited(t *testing.T) {
	before := everyEvent(script(t, "exit 0"))
	otherFilter, named, otherProgram := before, before, everyEvent(script(t, "true"))
	otherFilter.Filters = []Filter{{Kind: KindUser, Name: "deploy"}, {Kind: KindMemberJoin}}
	named.Name = "deploy"
	d, results := newDisk(t), make(chan Result, 2)
	for i, spec := range []Spec{before, otherFilter, named, otherProgram} {
		r := d.launch(t, reportTo(results, spec))
		deliver(r, oneEvent)
		if got := len(collectEarlierResults(t, r, results)); (got == 1) != (i == 0) {
			t.Errorf("start %d: got %d runs, want a run only after the first start", i+1, got)
		}
		d.checkStates(t, oneEvent, outcome.Done)
		closeEngine(t, r)
	}
}

func TestIdempotentRunThatAStopCutShortIsRepeatedOnce(t *testing.T) {
	skipIfShort(t)
	for stops, want := range map[int]outcome.State{1: outcome.Done, 2: outcome.Interrupted} {
		d, dir, results := newDisk(t), writableFolder(t), make(chan Result, 10)
		spec := newGatedSpec(t, dir)
		spec.Settings.Idempotent = true
		for attempt := 1; attempt <= stops; attempt++ {
			write(t, dir+"/runs", "", 0o666)
			r := d.launch(t, reportTo(results, spec))
			deliver(r, oneEvent)
			awaitProgram(t, dir)
			closeEngine(t, r)
			if got := receive(t, results); !errors.Is(got.Err, ErrClosed) {
				t.Fatalf("got %v, want %v", got.Err, ErrClosed)
			}
			if got := d.engine.NeedsEvent(oneEvent.EventID); got != (attempt == 1) {
				t.Errorf("attempt %d needs its event: %t, want that only for the first attempt", attempt, got)
			}
		}
		write(t, dir+"/go", "", 0o644)
		r := d.launch(t, reportTo(results, spec))
		deliver(r, oneEvent)
		if got := len(collectEarlierResults(t, r, results)); got != 2-stops {
			t.Errorf("after %d stops: got %d runs, want %d", stops, got, 2-stops)
		}
		d.checkStates(t, oneEvent, want)
	}
}

// A job that can no longer start must release its event. Otherwise the loss of the records would cause a second run.
func TestRunningProgramNoLongerNeedsItsEvent(t *testing.T) {
	skipIfShort(t)
	dir := writableFolder(t)
	for _, spec := range []Spec{newGatedSpec(t, dir), newActionSpec(t, KindUser, "exec sleep 600")} {
		d, e := newDisk(t), oneEvent
		e.Name, e.Payload = "job", nil
		r := d.launch(t, Config{Specs: []Spec{spec}})
		deliver(r, e)
		waitUntil(t, "the event is released", func() bool { return !d.engine.NeedsEvent(e.EventID) })
		d.checkStates(t, e, outcome.Begun)
	}
}

// A program that is incomplete or built for another processor passes the checks, but its exec fails. At that point the
// start is already on disk.
func TestEventWhoseProgramCannotBeExecutedRunsOnceAfterARestart(t *testing.T) {
	skipIfShort(t)
	for _, isIdempotent := range []bool{false, true} {
		d, dir, results := newDisk(t), writableFolder(t), make(chan Result, 10)
		spec := everyEvent(write(t, filepath.Join(folder(t), "deploy"), "\x7fELF", 0o755))
		spec.Settings = Settings{Idempotent: isIdempotent, Writable: []string{dir}}
		config := reportTo(results, spec)
		for range 3 {
			r := d.launch(t, config)
			deliver(r, oneEvent)
			waitUntil(t, "the program cannot be executed", func() bool { return r.Stats()[0].Degraded != "" })
			closeEngine(t, r)
			if d.checkStates(t, oneEvent, outcome.Queued); !d.hasHad(outcome.Begun) {
				t.Error("got no start in the records, want a failed exec")
			}
		}
		write(t, spec.Program, "echo $SERF_USER_EVENT >> "+dir+"/runs", 0o755)
		for range 2 {
			r := d.launch(t, config)
			deliver(r, oneEvent)
			collectEarlierResults(t, r, results)
			closeEngine(t, r)
		}
		if got, want := read(t, dir+"/runs"), "deploy\n\n\n"; got != want {
			t.Errorf("idempotent %t: got the runs %q, want %q", isIdempotent, got, want)
		}
	}
}

// The agent delivers an event again if it was killed soon after the start of a run.
func TestRefusedDuplicateKeepsItsResult(t *testing.T) {
	d, results := newDisk(t), make(chan Result, 2)
	config := reportTo(results, everyEvent(script(t, "true")))
	config.Permit = permitOnly(2)
	config.OnDrop = func(_ Event, why error) { t.Errorf("got a drop with %v, want none", why) }
	r := d.launch(t, config)
	for range 2 {
		deliver(r, oneEvent)
		collectEarlierResults(t, r, results)
		d.checkStates(t, oneEvent, outcome.Done)
	}
}

func TestRecordsContainNoPayloadOutputOrCommand(t *testing.T) {
	d, results := newDisk(t), make(chan Result, 1)
	spec := everyEvent("cat; echo planted >&2; exit 2")
	spec.Shell = true
	e := oneEvent
	e.Payload = []byte("planted")
	deliver(d.launch(t, reportTo(results, spec)), e)
	result := receive(t, results)
	content, err := os.ReadFile(filepath.Join(d.folder, runlog.FileName))
	got := strings.TrimRight(string(content), "\x00")
	if err != nil || !strings.Contains(result.Stdout.String(), "planted") {
		t.Fatalf("got %v and the output %q, want the payload", err, result.Stdout)
	}
	if strings.Contains(got, "planted") || !strings.Contains(got, "exit code 2") {
		t.Errorf("got %q, want only the exit code", got)
	}
}

func TestJournalHoldsNoOutputAndFailuresHoldNoPayload(t *testing.T) {
	payload, output := "payload of 21 letters", "output with 21 signs\n" // base64 has no padding for them
	runHost(t, func(t *testing.T, h *testHost) {
		h.runEvent(KindValue, "deploy", payload)
		h.runEvent(KindUser, "deploy", payload)
		closeEngine(t, h.engine)
		for file, wanted := range map[string]string{runlog.FileName: payload, "failures": output} {
			content := h.readFile(file)
			for _, text := range []string{payload, output} {
				isStored := strings.Contains(content, base64.StdEncoding.EncodeToString([]byte(text)))
				if isStored != (text == wanted) || strings.Contains(content, strings.TrimSpace(text)) {
					t.Errorf("%s: got %s, want %q in it: %t", file, content, text, text == wanted)
				}
			}
		}
	}, valueHandler("printf %s '"+output+"'; exit 1"))
}

func TestMemberEventCostsNoWriteUnlessItFails(t *testing.T) {
	runHost(t, func(t *testing.T, h *testHost) {
		readDisk := func() string {
			h.engine.Prune()
			if err := h.engine.Sync(); err != nil {
				t.Fatal(err)
			}
			return h.readFile(runlog.FileName) + h.readFile("failures") + h.readFile(valuesFileName)
		}
		before := readDisk()
		for range 3 {
			h.runEvent(KindMemberJoin, "", "")
		}
		if got := readDisk(); got != before {
			t.Errorf("got %s after successful runs, want %s", got, before)
		}
		h.runEvent(KindMemberFailed, "", "")
		if got := readDisk(); !strings.Contains(got, string(KindMemberFailed)) {
			t.Errorf("got %s, want the failed run", got)
		}
	}, everyEvent(`[ "$SERF_EVENT" = member-join ]`))
}
