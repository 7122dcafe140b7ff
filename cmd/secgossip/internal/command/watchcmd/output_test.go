package watchcmd

import (
	"strings"
	"testing"
	"unicode"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// Threat C13: an event cannot control the terminal, and cannot forge a line of output.
func TestHostileEventStaysOnePrintableLine(t *testing.T) {
	for _, text := range hostiletext.Texts(5, 2500, "/canary") {
		line := formatRecord(cluster.Event{Type: "user", Name: text, Principal: text, Payload: []byte(text)})
		if line == "" || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("%q is shown as %q, want one printable line", text, line)
		}
	}
}
