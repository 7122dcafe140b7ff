package handler

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// Short names for the most used fixtures.
const patience = fixture.Patience

var (
	folder, writableFolder, giveToHandlerUser = fixture.Folder, fixture.WritableDir, fixture.ChownToHandlerUser
	script, install                           = fixture.Script, fixture.Install
	write, read                               = fixture.Write, fixture.Read
	fileExists, isEmpty                       = fixture.PathExists, fixture.CheckDirEmpty
	mkdir, symlink                            = fixture.Mkdir, fixture.Symlink
	needRoot, waitUntil                       = fixture.NeedRoot, fixture.WaitUntil
	countProcesses, skipIfShort               = fixture.CountRunning, fixture.SkipIfShort
)

func receive[T any](t testing.TB, from <-chan T) T {
	t.Helper()
	return fixture.Receive(t, from)
}

// canConfineFiles reports whether this host can restrict the file access of handlers.
var canConfineFiles = sync.OnceValue(func() bool {
	config, err := Config{Specs: []Spec{everyEvent("/bin/true")}, Settings: Settings{Sandbox: Reduced}}.withDefaults()
	if err != nil {
		panic(err)
	}
	var layers []Layer
	confine, err := config.newConfinement(config.Specs[0])
	if err == nil {
		layers, err = confine.SelfTest()
	}
	if err != nil {
		return true // let the test itself report the error
	}
	return isEnforced(layers, "files")
})

func isEnforced(layers []Layer, name string) bool {
	return slices.ContainsFunc(layers, func(l Layer) bool { return l.Name == name && l.Enforced })
}

func needConfinement(t testing.TB) {
	t.Helper()
	if !canConfineFiles() {
		missing.Skipf(t, "needs Landlock or namespaces: nothing here keeps handlers from files")
	}
}

// everyEvent returns a spec that runs program for every event.
func everyEvent(program string) Spec {
	return Spec{Filters: []Filter{{Kind: kindAny}}, Program: program}
}

// launch starts an Engine as the agent does, and closes it when the test ends. Its table is new, unless config has a
// folder for it.
func launch(t testing.TB, config Config) *Engine {
	t.Helper()
	needConfinement(t)
	if config.ScratchRoot == "" {
		config.ScratchRoot = folder(t)
	}
	if config.Table.Folder == "" {
		config.Table.Folder = t.TempDir()
	}
	en, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeEngine(t, en) })
	en.Resume()
	return en
}

// checkConfig returns the error of CheckConfig.
func checkConfig(config Config) error {
	_, err := CheckConfig(config)
	return err
}

// deliver passes an event, a query or a value to en, as the agent does. It returns e with its id and its expiry.
func deliver(en *Engine, e Event) Event {
	switch e.Kind {
	case KindValue:
		en.SetValues([]Event{e})
		en.queueDueValues(map[refusedValue]bool{})
	case KindUser, KindQuery:
		e = completeEvent(e)
		en.Deliver(e, newDelivery(e))
	default:
		en.Dispatch(e)
	}
	return e
}

// completeEvent gives e an id and an expiry, unless it has them.
func completeEvent(e Event) Event {
	e.EventID = cmp.Or(e.EventID, fmt.Sprintf("%030x00", rand.Uint64()))
	e.Expires = cmp.Or(e.Expires, time.Now().Add(time.Hour))
	return e
}

func newDelivery(e Event) Delivery {
	d := Delivery{IssuedAt: time.UnixMilli(int64(e.LTime))}
	if e.Kind == KindUser {
		d.Input = outcome.NewInput(e.Payload, sha256.Sum256(e.Payload), len(e.Payload))
	}
	return d
}

// listOutputs returns the active runs, or else the finished runs that have an output, oldest first.
func listOutputs(en *Engine, name string, isActive bool) []Run {
	runs := en.Runs(RunFilter{Name: name, HasOutput: true}).Runs
	return slices.DeleteFunc(runs, func(run Run) bool { return run.Output.IsActive != isActive })
}

func listActiveRuns(en *Engine) []Run   { return listOutputs(en, outcome.AllJobs, true) }
func listFinishedRuns(en *Engine) []Run { return listOutputs(en, outcome.AllJobs, false) }

// listHistory returns the runs that `get --history` shows for a name, oldest first.
func listHistory(en *Engine, name string) []Run {
	runs := slices.DeleteFunc(en.Runs(RunFilter{Name: name}).Runs, func(run Run) bool { return !run.IsInHistory })
	slices.SortStableFunc(runs, func(a, b Run) int { return cmp.Compare(a.Begin, b.Begin) })
	return runs
}

// listProblems returns the problems that have the code of one of the declarations.
func listProblems(en *Engine, declarations ...*problem.Declaration) []problem.Problem {
	return slices.DeleteFunc(en.Problems(nil), func(found problem.Problem) bool {
		return !slices.ContainsFunc(declarations, func(d *problem.Declaration) bool { return d.Code == found.Code })
	})
}

// listFailures returns the problems about runs that have left their work undone.
func listFailures(en *Engine) []problem.Problem {
	return listProblems(en, problem.HandlerFailed, problem.HandlerInterrupted, problem.HandlerIncomplete)
}

func closeEngine(t testing.TB, en *Engine) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := en.Close(ctx); err != nil {
		t.Error(err)
	}
}

// runOnce runs program for e and returns the result.
func runOnce(t testing.TB, program string, settings Settings, e Event) Result {
	t.Helper()
	return runConfig(t, Config{Specs: []Spec{everyEvent(program)}, Settings: settings}, e)
}

func runConfig(t testing.TB, config Config, e Event) Result {
	t.Helper()
	results := make(chan Result, 1)
	config.OnResult = func(r Result) { results <- r }
	en := launch(t, config)
	if matched, degraded := en.Matching(e), en.Stats()[0].Degraded; matched != 1 || degraded != "" {
		t.Fatalf("got %d matching jobs and the problem %q, want one healthy job", matched, degraded)
	}
	deliver(en, e)
	return receive(t, results)
}

// uniqueEvent returns an event with a name that no other test uses, so that countProcesses finds only its
// processes.
func uniqueEvent(t testing.TB) Event {
	return Event{Kind: KindUser, Name: fmt.Sprintf("%s-%d", t.Name(), os.Getpid())}
}
