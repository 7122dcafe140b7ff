package handler

import "testing"

// Without shared self-tests, a reload with a hundred new handlers would exceed the 10 s that a client waits.
func TestHandlersThatAreConfinedAlikeShareASelfTest(t *testing.T) {
	needConfinement(t)
	dir := folder(t)
	for _, name := range []string{"/a", "/b"} {
		write(t, dir+name, "#!/bin/sh\n", 0o755)
	}
	alike := []Spec{
		{Program: dir + "/a"}, {Program: dir + "/b"}, {Program: dir + "/a", Settings: Settings{Idempotent: true, Queue: 5}},
	}
	others := []Spec{
		{Program: dir + "/a", Settings: Settings{Network: true}}, {Program: "/bin/true"}, {Program: dir + "/a", Settings: Settings{Writable: []string{writableFolder(t)}}},
	}
	config, err := Config{Specs: append(alike, others...), ScratchRoot: folder(t)}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	tests := new(selfTests)
	for i, spec := range config.Specs {
		confine, err := config.newConfinement(spec)
		if err != nil {
			t.Fatal(err)
		}
		if layers, err := tests.testConfinement(confine); err != nil || len(layers) == 0 {
			t.Errorf("handler %d: got %v, %v", i, layers, err)
		}
		if want := max(1, i-len(alike)+2); len(tests.results) != want {
			t.Errorf("%d self-tests for %d handlers, want %d", len(tests.results), i+1, want)
		}
	}
}
