package handler

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// What these tests need most, by its short name.
const patience = fixture.Patience

var (
	folder, writableFolder, giveToHandlerUser = fixture.Folder, fixture.Granted, fixture.Give
	script, install                           = fixture.Script, fixture.Install
	write, read                               = fixture.Write, fixture.Read
	fileExists, isEmpty                       = fixture.Present, fixture.IsEmpty
	mkdir, symlink                            = fixture.Mkdir, fixture.Symlink
	needRoot, waitUntil                       = fixture.NeedRoot, fixture.Until
	countProcesses, skipIfShort               = fixture.CountRunning, fixture.Long
)

func receive[T any](t testing.TB, from <-chan T) T {
	t.Helper()
	return fixture.Receive(t, from)
}

// canConfineFiles reports whether anything here keeps handlers from files.
var canConfineFiles = sync.OnceValue(func() bool {
	config, err := Config{Specs: []Spec{everyEvent("/bin/true")}, Settings: Settings{Sandbox: Reduced}}.withDefaults()
	if err != nil {
		panic(err)
	}
	var layers []Layer
	confine, err := config.confine(config.Specs[0])
	if err == nil {
		layers, err = confine.SelfTest()
	}
	if err != nil {
		return true // The test will say what is wrong.
	}
	return isEnforced(layers, "files")
})

func isEnforced(layers []Layer, name string) bool {
	return slices.ContainsFunc(layers, func(l Layer) bool { return l.Name == name && l.Enforced })
}

func needConfinement(t testing.TB) {
	t.Helper()
	if !canConfineFiles() {
		t.Skip("needs Landlock or namespaces: nothing here keeps handlers from files")
	}
}

// everyEvent is a spec that runs program for each event.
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
	if err := r.Repeat(); err != nil {
		t.Fatal(err)
	}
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

// runOnce runs program for e and returns what became of it.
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

// uniqueEvent is an event of which no other test knows the name, so that running
// finds what was started for it.
func uniqueEvent(t testing.TB) Event {
	return Event{Kind: KindUser, Name: fmt.Sprintf("%s-%d", t.Name(), os.Getpid())}
}
