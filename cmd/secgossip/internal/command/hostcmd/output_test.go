package hostcmd

import (
	"bytes"
	"strings"
	"testing"
	"unicode"

	"github.com/secgossip/secgossip/internal/test/hostiletext"
)

// Threat C13: the name of a handler cannot control the terminal, and cannot forge a line of output.
func TestHostileNameStaysOnePrintableLine(t *testing.T) {
	for _, text := range hostiletext.Texts(5, 2500, "/canary") {
		var out bytes.Buffer
		showReload(&out, []reloadRow{{"job added", []string{text}}})
		line := strings.TrimSuffix(out.String(), "\n")
		if line == "" || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("%q is shown as %q, want one printable line", text, line)
		}
	}
}
