package cmdline

import (
	"strings"
	"testing"
)

func TestOnlyAnExpansionOfTheShellUsesTheArgument(t *testing.T) {
	for line, want := range map[string]bool{
		`x "$1"`: true, `x "$@"`: true, `x $*`: true, `x ${1#v}`: true, `x $(y "$1")`: true,
		"cat <<END\n$1\nEND": true, `for a; do x; done`: true, `f() { x; }; f "$1"`: true, `set -- a "$@"`: true,

		`awk '{print $1}'`: false, `x "\$1"`: false, `x # $1`: false, `x ${10} $2`: false, `for a in b; do x; done`: false,
		"cat <<'END'\n$1\nEND": false, `f() { x "$1"; }; f a`: false, `set -- a; x "$1"`: false,
	} {
		if got, err := UsesArgument(line); got != want || err != nil {
			t.Errorf("%q: got %t and %v, want %t", line, got, err, want)
		}
	}
}

// setsidCases holds the expected results. Each input lacks the word exec.
var setsidCases = []string{
	"exec setsid x", "cd /ä\nA=b exec /usr/bin/setsid x # y\n", "cd / && exec nohup setsid x",
	"", "A=b", "setsid x\ny", "setsid x && y", "y | setsid x", "setsid x >log", "log setsid", "trap y EXIT\nsetsid x",
}

func TestOnlyAFinalSetsidReplacesTheShell(t *testing.T) {
	for _, want := range setsidCases {
		if got := AddExec(strings.Replace(want, "exec ", "", 1)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzExecKeepsTheSyntaxAndTheArgument(f *testing.F) {
	for _, line := range setsidCases {
		f.Add(strings.Replace(line, "exec ", "", 1) + ` "$1"`)
	}
	f.Fuzz(func(t *testing.T, line string) {
		want, err := UsesArgument(line)
		if err != nil || len(line) > MaxLine/2 {
			return
		}
		if got, err := UsesArgument(AddExec(line)); got != want || err != nil {
			t.Errorf("got %t and %v, want %t", got, err, want)
		}
	})
}
