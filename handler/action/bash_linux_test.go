package action

import (
	"cmp"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// unusualCommands lists commands that could notice the wrapper of an action. difference is the exit code and the
// standard output of the action. It is empty if plain bash gives the same result.
var unusualCommands = []struct{ line, difference string }{
	{line: "trap 'echo undo' ERR\necho \"[$(false)]\""},
	{line: "trap 'echo undo' ERR\n(false)\necho next"},
	{line: "trap 'echo undo' ERR\nf() { false; }\nf"},
	{line: "trap 'echo undo' ERR\nfalse && true"},
	{line: "trap 'echo undo' ERR; false"},
	{line: "set -E; trap 'echo undo' ERR\necho \"[$(false)]\""},
	{line: "trap 'echo bye $?' EXIT\n/bin/sh -c 'exit 3'"},
	{line: `/bin/sh -c 'trap "" TERM; kill 0; echo alive'`},
	{line: "# a comment\n/bin/sh -c 'exec setsid false'\n"},
	{line: `/bin/sh -c 'kill -KILL $$'`},
	{line: "true\nexec /bin/sh -c 'exec setsid false'"},
	{line: "true\nsetsid false"},
	{line: `A=1 "/bin/sh" -c 'echo $A; exec setsid false'`},
	{line: `$EMPTY/bin/sh -c 'exec setsid false'`},
	{line: "/bin/false || echo caught"},
	{line: "! /bin/false"},
	{line: "/no/such/program"},
	{line: "true\necho $LINENO $# $-"},
	{line: "cat <<END\n$((1 + 1))\nEND"},
	{line: "shopt -s extglob\ncase ab in +(a|b)) echo yes ;; esac"},
	{line: "set -uo pipefail\nfalse | true\necho next"},
	{line: "sh -c 'exit 4' &\nwait $!"},
	{line: "echo first\nif"},

	// Only a lone path replaces the shell.
	{"true\n/bin/sh -c 'kill -KILL $$'", "137 "},
	{"true; /bin/sh -c 'exec setsid false'", "1 "},
	{"sh -c 'exec setsid false'", "1 "},
	// The command runs inside eval.
	{"exec 2>&1; set -x; :", "0 ++ :\n"},
	// The wrapper has its own trap.
	{"exec 2>&1\nfalse\ntrue", "1 the action stopped at line 2\n"},
}

func TestActionDiffersFromBashOnlyAsExpected(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		missing.Skipf(t, "%v", err)
	}
	for _, row := range unusualCommands {
		a := newOwnAction(t, row.line)
		plain := runInPlainBash(t, a)
		want := cmp.Or(row.difference, plain)
		r := a.runAsChild(t.Context())
		if got := fmt.Sprint(r.Outcome.ExitCode, " ", r.Stdout); got != want {
			t.Errorf("%q: got %q, want %q; bash gives %q", row.line, got, want, plain)
		}
	}
}

// runInPlainBash returns the exit code and the standard output of the command without the wrapper.
func runInPlainBash(t *testing.T, a Action) string {
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", strings.TrimSpace(a.Line))
	cmd.Env = newEnvironment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // `kill 0` must not reach this test
	output, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s", cmd.ProcessState.ExitCode(), output)
}
