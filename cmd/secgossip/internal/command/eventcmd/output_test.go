package eventcmd

import (
	"bytes"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// Threat C13: text from members and handlers cannot control the terminal, and cannot forge a line of output.
func TestHostileTextCannotControlTheTerminal(t *testing.T) {
	for _, text := range hostiletext.Texts(5, 2500, "/canary") {
		var out bytes.Buffer
		showHandlers(new(cli.Env), &out, []handlerView{{
			Name: text, User: text, Filters: []string{text}, Program: text, DegradedReason: text,
			MissingLayers: []string{text},
		}}, 0)
		showRun(&out, cluster.Run{
			Begin: time.Unix(0, 0), Event: "user", Name: text, Principal: text, EventID: text, Error: text,
			Stdout: []byte(text), Stderr: []byte(text),
		})
		heads := 4 // the heading, the handler, the missing layers and the run
		for shown := range strings.SplitSeq(strings.TrimSuffix(out.String(), "\n"), "\n") {
			if strings.ContainsFunc(shown, func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("%q is shown as %q", text, shown)
			}
			if !strings.HasPrefix(shown, "  ") {
				heads--
			}
		}
		if heads != 0 {
			t.Errorf("%q makes %d lines more than there are:\n%s", text, -heads, out.String())
		}
	}
}

// Threat C13.
func TestJobsOfAHostileHostStayText(t *testing.T) {
	for _, text := range hostiletext.Texts(5, 500, "/canary") {
		var out bytes.Buffer
		showJobGroups(&out, []cluster.JobGroup{{Nodes: []string{text}, Jobs: []cluster.Job{
			{Name: text, Filters: []string{text}, User: text},
			{IsAction: true, Argument: cluster.ArgumentRule{Type: text}},
			{IsAction: true, Argument: cluster.ArgumentRule{Type: "choice", Choices: []string{text}}},
		}}}, 0)
		const lines = 5
		if strings.ContainsFunc(strings.Replace(out.String(), "\n", "", lines), unicode.IsControl) {
			t.Errorf("%q: got %q, want %d lines without control characters", text, out.String(), lines)
		}
	}
}
