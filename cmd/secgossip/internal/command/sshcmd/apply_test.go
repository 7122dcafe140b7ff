package sshcmd

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/internal/problem"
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

func TestCheckNeverSuggestsPrune(t *testing.T) {
	files := []string{"handlers/greet"}
	for _, c := range []struct {
		viaLists []string
		result   appliedView
		want     string
	}{
		{nil, appliedView{Changed: files}, "without --check"},
		{nil, appliedView{OnlyOnHost: files}, "without --check. If a file exists only on the host"},
		{nil, appliedView{Removed: files}, "without --check"},
		{[]string{"web-1,web-2"}, appliedView{Removed: files}, "without --check"},
	} {
		err := newOutdatedError(&hostChoice{viaLists: c.viaLists}, []string{"web-2"}, []appliedView{{}, c.result})
		got := problem.FixOf(err).String()
		if !strings.Contains(got, c.want) || strings.Contains(got, "--prune") {
			t.Errorf("%+v: got the hint %q, want %q", c.result, got, c.want)
		}
	}
}

func TestListOfAHostIsCutWithAMark(t *testing.T) {
	texts := make([]string, maxListedLines+2)
	texts[0] = "abcd"
	if got, want := strings.Join(cutList(texts, 3), ""), "abc [truncated][truncated: 2 more]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
