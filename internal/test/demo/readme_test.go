package main

import (
	"errors"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// The test runs each command of the README's console blocks on a terminal, with the demo's cluster. The README may omit
// lines.
func TestReadmeShowsRealOutput(t *testing.T) {
	if testing.Short() {
		t.Skip("starts three agents: make full runs it")
	}
	screen, terminal, err := openTerminal()
	if err != nil {
		missing.Skipf(t, "no terminals here: %v", err)
	}
	must(t, errors.Join(terminal.Close(), screen.Close()))
	readme, err := os.ReadFile("../../../README.md")
	must(t, err)
	c := newCluster(program.ForTest(t, "readme"))
	c.handlerSpecs = []string{"user:flush=true"}
	c.aliceGrants = []string{"members:read", "keys:rotate", "event:flush"}
	must(t, c.setUp(t.Context(), &narrator{output: io.Discard}))

	examples := regexp.MustCompile("(?m)^\\$ secgossip (.*)\n([^$`]*)").FindAllStringSubmatch(string(readme), -1)
	if len(examples) == 0 {
		t.Fatal("README.md has no commands with output, want some")
	}
	for _, example := range examples {
		got, err := c.runCommand(t.Context(), alice, example[1])
		must(t, err)
		output := strings.Join(got.visibleLines(), "\n") + "\n"
		for line := range strings.Lines(example[2]) {
			if !strings.Contains(normalizeOutput(output), normalizeOutput(line)) {
				t.Errorf("README.md shows %q, but `secgossip %s` prints:\n%s", line, example[1], output)
			}
		}
	}
}

// normalizeOutput removes durations, addresses, fingerprints and the widths of columns, which differ between runs.
func normalizeOutput(text string) string {
	text = regexp.MustCompile(`[\d.]+ m?s\b|[\d.]+:\d+|[0-9a-f]{8,}`).ReplaceAllString(text, "")
	return regexp.MustCompile(` +`).ReplaceAllString(strings.ReplaceAll(text, "\n", " \n"), " ")
}
