package sshcmd

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
)

func TestReportOfAHostCannotImitateAnotherHost(t *testing.T) {
	const lie = "a\x1b[2J\nweb-2: applied"
	lies := []string{lie}
	var out strings.Builder
	reportApplied(&cli.Env{Stdout: &out, Stderr: &out}, "web-1", lie, site.Report{
		New: lies, Changed: lies, Removed: lies, OnlyOnHost: lies, LostSigners: lies, Restart: lies, Notes: lies, Copies: lie,
	}, site.Order{})
	for line := range strings.Lines(out.String()) {
		if !strings.HasPrefix(strings.TrimPrefix(line, "secgossip: note: "), "web-1: ") || strings.Contains(line, "\x1b") {
			t.Errorf("got the line %q, want escaped text after web-1", line)
		}
	}
}
