package cmdline

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// shapes are the places that a command can have in a script. X is that command, and F is a unique name.
var shapes = []string{
	"X", "X\ntrue", "true\nX", "{ X\n}", "{ X\n} >/dev/null", "true; time { X\n}", "( X\n)",
	"F() { X\n}\nF", "F() ( X\n)\nF", "F() { X\n}\nif F; then true; fi",
	"for i in 1 2; do X\ndone", "for ((F = 0; F < 2; F++)); do X\ndone",
	"F=\nwhile [ \"$F\" != xx ]; do F=x$F\nX\ndone", "printf '1\\n2\\n' | while read -r F; do X\ndone",
	"if true; then X\nfi", "if false; then true; else X\nfi", "if false; then true; elif true; then X\nelse true; fi",
	"if X\nthen true; fi", "while X\ndo break; done", "if ! { X\n}; then true; fi", "! { X\n}\ntrue",
	"case a in a) X\n;; b) true ;; esac", "case a in a) X\n;& b) true ;; esac", "case a in a) X\n;;& *) true ;; esac",
	"v=$( X\n)", "echo \"$( X\n)\"", "cat <( X\n)",
	"{ X\n} &\nwait $!", "{ X\n} &\nwait", "{ X\n} | cat", "true | { X\n}",
	"{ X\n} || true", "false || { X\n}", "[ a ] && { X\n}",
}

// The check must refuse a list only if bash ignores its failure. It must accept a list only if bash treats that failure
// like the failure of a single command.
func TestCheckOfListsAgreesWithBash(t *testing.T) {
	fixture.SkipIfShort(t)
	if _, err := exec.LookPath("bash"); err != nil {
		missing.Skipf(t, "%v", err)
	}
	for _, outer := range shapes {
		for _, inner := range shapes {
			compareWithBash(t, outer, inner)
		}
	}
	random := rand.New(rand.NewPCG(7, 7))
	choose := func() string { return shapes[random.IntN(len(shapes))] }
	for range 300 {
		compareWithBash(t, choose(), choose(), choose(), choose())
	}
}

// compareWithBash checks the script that has each shape within the previous shape.
func compareWithBash(t *testing.T, nested ...string) {
	script := "X"
	for i, shape := range nested {
		script = strings.Replace(script, "X", strings.ReplaceAll(shape, "F", fmt.Sprint("f", i)), 1)
	}
	withList := strings.Replace(script, "X", "step && true", 1)
	isRefused := FindUncheckedList(withList) != 0
	isIgnored := succeedsInBash(t, withList)
	switch {
	case isRefused && !isIgnored:
		t.Errorf("got a refusal, but bash reports the failure of:\n%s", withList)
	case !isRefused && isIgnored && !succeedsInBash(t, strings.Replace(script, "X", "step", 1)):
		t.Errorf("got no refusal, but && hides the failure of:\n%s", withList)
	}
}

// succeedsInBash runs a script whose command `step` fails only once. That command reads the only line of the input.
func succeedsInBash(t *testing.T, script string) bool {
	const prelude = "set -o pipefail; exec 3<&0; step() { if read -r line <&3; then return 7; fi; }\n"
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", prelude+script)
	cmd.Stdin = strings.NewReader("line\n")
	output, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState.ExitCode() != 7 {
		t.Fatalf("got %v and %q, expected exit code 0 or 7 for:\n%s", err, output, script)
	}
	return err == nil
}
