package action

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestShellReceivesTheArgumentOnlyAsItsFirstParameter(t *testing.T) {
	fakeSystemdRun(t, runGivenCommand)
	a := newOwnAction(t, `echo "$# $1"; env | cat - /proc/$$/cmdline | grep -cF "$1"`)
	a.Rule.Type = Choice
	for argument, want := range map[string]string{"a'$HOME;b": "1 a'$HOME;b\n0\n", "": ""} {
		a.Argument = argument
		if r, err := a.runAsService(t.Context(), time.Minute, nil); err != nil || r.Stdout.String() != want {
			t.Errorf("%q: got %q and %v, want %q", argument, r.Stdout, err, want)
		}
	}
}

// Threat L14.
func TestCommandWithAVersionNeverStartsAsRoot(t *testing.T) {
	a := newOwnAction(t, "true")
	a.Rule.Type = Version
	a.Argument = "v1"
	got := a.runAsChild(t.Context()).Outcome
	if isRoot := os.Geteuid() == 0; strings.Contains(got.Problem, "cannot take a version") != isRoot {
		t.Errorf("got %+v, want a refusal: %t", got, isRoot)
	}
}
