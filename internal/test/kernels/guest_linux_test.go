package main

import (
	"os"
	"path/filepath"
	"testing"
)

// mockTests is a test program with the single test TestA.
const mockTests = `#!/bin/sh
test "$2" != TestA || echo '--- PASS: TestA (0.00s)'
echo PASS
`

func TestPatternWithoutAMatchFails(t *testing.T) {
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	for _, program := range []string{first, second} {
		if err := os.WriteFile(program, []byte(mockTests), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for name, test := range map[string]struct {
		secondPattern string
		args          []string
		want          outcome
	}{
		"both match":          {"TestA", nil, outcome{true, "2 pass"}},
		"renamed test":        {"TestB", nil, outcome{false, "1 pass, 1 fail"}},
		"pattern of the user": {"TestB", []string{"TestA"}, outcome{true, "2 pass"}},
		"typo of the user":    {"TestA", []string{"TestB"}, outcome{false, "0 pass"}},
	} {
		got := runTests(t.Context(), map[string]string{first: "TestA", second: test.secondPattern}, test.args)
		if got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}
