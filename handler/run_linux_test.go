package handler

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

func TestHandlerGetsItsEventAndReportsBack(t *testing.T) {
	program := install(t, "testdata/report.sh")
	event := Event{Kind: KindUser, Name: "deploy", LTime: 42, Payload: []byte("v1.2"), Principal: "ops"}
	r := runOnce(t, program, Settings{}, event)
	if r.ExitCode != 7 || !r.Started || r.Err != nil || r.Done() {
		t.Errorf("exit code %d, started %v, err %v, done %v, want 7, true, nil, false", r.ExitCode, r.Started, r.Err,
			r.Done())
	}
	if got, want := r.Stdout.String(), "event user deploy 42 from ops\nv1.2\n"; got != want {
		t.Errorf("stdout %q, want %q", got, want)
	}
	if got, want := r.Stderr.String(), "on standard error\n"; got != want {
		t.Errorf("stderr %q, want %q", got, want)
	}
	if r.Program != program || r.Event.Name != "deploy" || r.Duration <= 0 {
		t.Errorf("result names %q, %q, %v", r.Program, r.Event.Name, r.Duration)
	}
}

func TestAnswerToAQueryIsStandardOutputAlone(t *testing.T) {
	r := runOnce(t, install(t, "testdata/answer.sh"), Settings{}, Event{
		Kind: KindQuery, Name: "load", Payload: []byte("now"),
	})
	if got := string(r.Stdout.Bytes()); !r.Done() || got != "load=now" {
		t.Errorf("answer %q, done %v (%v, stderr %q), want %q, true", got, r.Done(), r.Err, r.Stderr, "load=now")
	}
}

// Opening /dev/stdin checks the owner of the pipe. A handler of another user would be refused if root still
// owned the pipe.
func TestStreamsCanBeOpenedAgainByName(t *testing.T) {
	r := runOnce(t, install(t, "testdata/streams.sh"), Settings{}, Event{
		Kind: KindUser, Name: "x", Payload: []byte("payload"),
	})
	if got, want := r.Stdout.String(), "payload\nto standard output\n"; got != want {
		t.Errorf("stdout %q, want %q", got, want)
	}
	if got, want := r.Stderr.String(), "to standard error\n"; got != want {
		t.Errorf("stderr %q, want %q", got, want)
	}
}

// It depends on timing which children exist at the time limit.
// TestCloseKillsTheProcessGroupAndDiscardsTheQueue shows that all children are killed.
func TestTimeLimitEndsARun(t *testing.T) {
	fixture.SkipIfShort(t)
	r := runOnce(t, install(t, "testdata/hang.sh"), Settings{Timeout: 300 * time.Millisecond}, uniqueEvent(t))
	if !errors.Is(r.Err, ErrTimeout) || r.ExitCode != -1 || r.Done() {
		t.Fatalf("err %v, exit %d, done %v, want ErrTimeout, -1, false", r.Err, r.ExitCode, r.Done())
	}
	waitUntil(t, "its children are gone", func() bool { return countProcesses(t, uniqueEvent(t).Name) == 0 })
}

func TestRunThatCannotStartReportsTheCause(t *testing.T) {
	ran := filepath.Join(writableFolder(t), "ran")
	program := script(t, "touch "+ran)
	r := runOnce(t, program, Settings{Writable: []string{filepath.Dir(ran)}}, Event{Kind: KindUser, Name: "a\nb"})
	if r.Started || r.Err == nil || !strings.Contains(r.Err.Error(), "_USER_EVENT") || r.ExitCode != -1 {
		t.Errorf("started %v, err %v, exit %d, want false, the variable's name, -1", r.Started, r.Err, r.ExitCode)
	}
	isEmpty(t, filepath.Dir(ran))
}

func TestHangingHandlerDelaysNoOtherHandler(t *testing.T) {
	fixture.SkipIfShort(t)
	results := make(chan Result, 1)
	config := Config{
		Specs: []Spec{
			{Filters: []Filter{{Kind: KindUser}}, Program: install(t, "testdata/hang.sh")},
			{Filters: []Filter{{KindUser, "both"}}, Program: script(t, "echo ran")},
		},
		Settings: Settings{Timeout: time.Hour, Queue: 64},
		OnResult: func(r Result) {
			if r.Number == 1 {
				results <- r
			}
		},
	}
	r := launch(t, config)
	deliver(r, Event{Kind: KindUser, Name: "first"})
	waitUntil(t, "the first event is being handled", func() bool { return r.Stats()[0].Waiting == 0 })
	const flood = 10_000
	for range flood {
		deliver(r, Event{Kind: KindUser, Name: "x"})
	}
	deliver(r, Event{Kind: KindUser, Name: "both"})
	if got := receive(t, results); got.Stdout.String() != "ran\n" {
		t.Errorf("the other handler: %q, %v", got.Stdout, got.Err)
	}
	stats := r.Stats()[0]
	if stats.Waiting != 64 || stats.Dropped != flood+1-64 || stats.Runs != 0 {
		t.Errorf("waiting %d, dropped %d, runs %d, want 64, %d, 0", stats.Waiting, stats.Dropped, stats.Runs,
			flood+1-64)
	}
}

func TestRunsOfOneHandlerDoNotOverlap(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	program := script(t, "mkdir "+dir+"/busy || exit 9\nls /usr >/dev/null\nrmdir "+dir+"/busy")
	const events = 8
	results := make(chan Result, events)
	r := launch(t, Config{
		Specs:    []Spec{everyEvent(program)},
		Settings: Settings{Writable: []string{dir}},
		OnResult: func(r Result) { results <- r },
	})
	for i := range events {
		deliver(r, Event{Kind: KindUser, Name: "x", LTime: uint64(i)})
	}
	for i := range events {
		got := receive(t, results)
		if !got.Done() || got.Event.LTime != uint64(i) {
			t.Fatalf("run %d is of event %d: exit %d, err %v, %s", i, got.Event.LTime, got.ExitCode, got.Err,
				got.Stderr)
		}
	}
	if history := listFinishedRuns(r); len(history) != events || history[0].Event.LTime != 0 {
		t.Errorf("history holds %d results", len(history))
	}
}

func TestCloseKillsTheProcessGroupAndDiscardsTheQueue(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	results := make(chan Result, 2)
	r := launch(t, Config{
		Specs:    []Spec{everyEvent(install(t, "testdata/hang.sh"))},
		Settings: Settings{Writable: []string{dir}, Timeout: time.Hour},
		OnResult: func(r Result) { results <- r },
	})
	children := filepath.Join(dir, "children")
	first := uniqueEvent(t)
	first.Payload = []byte(children)
	deliver(r, first)
	deliver(r, Event{Kind: KindUser, Name: "y"})
	waitUntil(t, "the handler has two children", func() bool {
		text, _ := os.ReadFile(children)
		return len(strings.Fields(string(text))) == 2 && strings.HasSuffix(string(text), "\n")
	})
	closeEngine(t, r)
	if got := receive(t, results); !errors.Is(got.Err, ErrClosed) || !got.Started {
		t.Errorf("err %v, started %v, want ErrClosed, true", got.Err, got.Started)
	}
	waitUntil(t, "its children are gone", func() bool { return countProcesses(t, first.Name) == 0 })
	if len(results) != 0 {
		t.Error("an event that was waiting has been handled after Close")
	}
	waiting := r.Stats()[0].Waiting
	deliver(r, Event{Kind: KindUser, Name: "z"})
	if got := r.Stats()[0].Waiting; got != waiting {
		t.Errorf("got %d queued events after Close, want %d", got, waiting)
	}
	closeEngine(t, r)
}

func TestCloseReturnsWhenItsContextEnds(t *testing.T) {
	called, release := make(chan bool), make(chan bool)
	r := launch(t, Config{
		Specs:    []Spec{everyEvent(script(t, "exit 0"))},
		OnResult: func(Result) { called <- true; <-release },
	})
	deliver(r, Event{Kind: KindUser, Name: "x"})
	receive(t, called)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.Close(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Close = %v, want that its context ended", err)
	}
	close(release)
}

func TestRepeatedFailuresAreNotRepeatedWarnings(t *testing.T) {
	var log bytes.Buffer
	w := worker{config: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
	w.logRun(Result{ExitCode: 1})
	w.lastWarn = time.Now().Add(time.Hour) // counts as recent even on a slow machine
	w.logRun(Result{ExitCode: 1})
	w.logRun(Result{Err: ErrTimeout})
	if got := strings.Count(log.String(), "level=WARN"); got != 1 {
		t.Errorf("%d warnings, want 1:\n%s", got, log.String())
	}
}

// A killed agent cannot clean up, so the kernel must end the handler.
func TestHandlerEndsWithItsAgent(t *testing.T) {
	needConfinement(t)
	dir, scratch := writableFolder(t), folder(t)
	program := script(t, "echo $$ > "+dir+"/pid\nexec sleep 100000")
	agent := exec.Command("/proc/self/exe")
	agent.Args = []string{doomedAgent, program, dir, scratch, t.TempDir()}
	agent.Stderr = os.Stderr
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = agent.Process.Kill() }) // in case the test fails earlier
	waitUntil(t, "the handler runs", func() bool {
		text, _ := os.ReadFile(dir + "/pid")
		return strings.HasSuffix(string(text), "\n")
	})
	// It is briefly invisible during the exec.
	waitUntil(t, "the handler is found", func() bool { return countProcesses(t, scratch) > 0 })
	if err := agent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = agent.Wait() // the error only reports the kill
	waitUntil(t, "the handler is gone", func() bool { return countProcesses(t, scratch) == 0 })
}

func TestLogHoldsOneEscapedLineForEachRun(t *testing.T) {
	var log bytes.Buffer
	results := make(chan Result, 4)
	r := launch(t, Config{
		Specs:    []Spec{everyEvent(script(t, `printf 'a\n\033[2J'; exit $SERF_USER_LTIME`))},
		Logger:   slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		OnResult: func(r Result) { results <- r },
	})
	for i := range 4 {
		deliver(r, Event{Kind: KindUser, Name: `x"y`, LTime: uint64(i), EventID: fmt.Sprint("00ff", i)})
	}
	for range 4 {
		receive(t, results)
	}
	closeEngine(t, r)
	text := log.String()
	if got := strings.Count(text, "\n"); got != 1+4 || strings.Contains(text, "\x1b") {
		t.Errorf("%d lines, want one of the self-test and 4 without control characters:\n%s", got, text)
	}
	// Values must be quoted exactly once, by slog.
	for _, want := range []string{`event="user:x\"y" `, ` stdout="a\n\x1b[2J" stderr="" event_id=00ff`} {
		if got := strings.Count(text, want); got != 4 {
			t.Errorf("%d lines with %s, want 4:\n%s", got, want, text)
		}
	}
	if !strings.Contains(text, "script output") {
		t.Errorf("Serf's words are missing in:\n%s", text)
	}
}

// Threat L04: the shim must not inherit these variables either, because the dynamic linker and the Go runtime
// read some of them before main.
func TestNothingIsInheritedFromTheAgentsEnvironment(t *testing.T) {
	root := folder(t)
	for _, name := range []string{
		"LD_PRELOAD", "LD_LIBRARY_PATH", "LD_AUDIT", "BASH_ENV", "ENV", "IFS", "PATH", "SHELLOPTS", "PS4", "CDPATH",
		"GODEBUG", "GOTRACEBACK", "GORACE", "PYTHONPATH", "PYTHONSTARTUP", "PERL5LIB", "PERL5OPT", "RUBYOPT", "NODE_OPTIONS", "HOME",
		"TMPDIR", "LANG", "LC_ALL", "SERF_EVENT", "SERF_TAG_X", "SECGOSSIP_PRINCIPAL", "SECGOSSIP_HOME", "http_proxy", "TERM", "USER",
	} {
		t.Setenv(name, "/hostile")
	}
	for i := range 20 {
		t.Setenv(fmt.Sprintf("BASH_FUNC_ls%d%%%%", i), "() { echo hostile; }")
	}
	event := Event{
		Kind: KindUser, Name: "deploy", LTime: 7, SelfName: "web1", SelfTags: map[string]string{"role": "web"},
		Principal: "ops", EventID: "00ff", Origin: "web2",
	}
	r := runConfig(t, Config{Specs: []Spec{everyEvent("/usr/bin/env")}, ScratchRoot: root}, event)
	// The dynamic linker would print an error for the LD_PRELOAD value.
	if !r.Done() || r.Stderr.String() != "" {
		t.Fatalf("exit %d, err %v, stderr %q, want success in silence", r.ExitCode, r.Err, r.Stderr)
	}
	lines := strings.Split(strings.TrimSpace(r.Stdout.String()), "\n")
	homes := slices.DeleteFunc(grep(lines, "HOME="), func(s string) bool { return !strings.HasSuffix(s, "/work") })
	if len(homes) != 1 {
		t.Fatalf("HOME is %q", grep(lines, "HOME="))
	}
	want, err := environment(event, strings.TrimPrefix(homes[0], "HOME="))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(lines))); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestForgottenShimMainDoesNotRecurse(t *testing.T) {
	args := os.Args
	t.Cleanup(func() { os.Args = args })
	os.Args = []string{shimName}
	if _, err := New(Config{Specs: []Spec{everyEvent("/bin/sh")}}); err == nil ||
		!strings.Contains(err.Error(), "ShimMain") {
		t.Errorf("got %v, want that ShimMain is missing", err)
	}
}
