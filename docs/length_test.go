package docs

import (
	"slices"
	"strings"
	"testing"
)

// countWords counts the words of a file as `wc -w` does.
func countWords(t *testing.T, path string) int {
	t.Helper()
	return len(strings.Fields(read(t, path)))
}

func TestReadmeIsShort(t *testing.T) {
	if got, limit := countWords(t, "../README.md"), 900; got > limit {
		t.Errorf("README.md has %d words, want at most %d", got, limit)
	}
}

// The manual includes README.md and SECURITY.md, but not the specification or the guide for contributors.
func TestManualIsShort(t *testing.T) {
	got, limit := 0, 28_000
	for _, name := range documents(t) {
		if !slices.Contains([]string{"protocol.md", "delivery.md", "../CONTRIBUTING.md"}, name) {
			got += countWords(t, name)
		}
	}
	if got > limit {
		t.Errorf("the manual has %d words, want at most %d: remove repetition before you add text", got, limit)
	}
}
