package eventcmd

import (
	"strings"
	"testing"
)

func TestSummaryEscapesTheName(t *testing.T) {
	var view ValueView
	view.Name, view.Value = "deploy\x1b[2J\n", "v1"
	if got := view.summary(); strings.ContainsAny(got, "\x1b\n") {
		t.Errorf("got %q", got)
	}
}
