package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestPrintedSetCommandSetsTheSameValue(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		missing.Skipf(t, "needs bash")
	}
	for _, text := range []string{"v1", "-v1", "a b", "it's", "$(id)", "`id`", "l1\nl2", `a\n`, "\x1b[31m", "\xff\xfe", "grün"} {
		command := (&valueView{Name: "deploy", Value: text}).setCommand()
		got, err := exec.Command("bash", "-c", `secgossip() { printf %s "${!#}"; }; `+command).Output()
		if string(got) != text || err != nil || strings.ContainsAny(command, "`\n\x1b") {
			t.Errorf("%s sets %q (%v), want %q", command, got, err, text)
		}
	}
}
