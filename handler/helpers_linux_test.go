package handler

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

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

// launch starts a Runner that is closed when the test ends.
func launch(t testing.TB, config Config) *Runner {
	t.Helper()
	needConfinement(t)
	if config.ScratchRoot == "" {
		config.ScratchRoot = folder(t)
	}
	r, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeRunner(t, r) })
	return r
}

func closeRunner(t testing.TB, r *Runner) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := r.Close(ctx); err != nil {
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
	if matched := launch(t, config).Dispatch(e); matched != 1 {
		t.Fatalf("%d handlers matched, want 1", matched)
	}
	return receive(t, results)
}

// uniqueEvent returns an event with a name that no other test uses, so that countProcesses finds only its
// processes.
func uniqueEvent(t testing.TB) Event {
	return Event{Kind: KindUser, Name: fmt.Sprintf("%s-%d", t.Name(), os.Getpid())}
}
