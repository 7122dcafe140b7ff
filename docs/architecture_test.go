package docs

import (
	"os"
	"strings"
	"testing"
)

func TestArchitectureNamesFilesThatExist(t *testing.T) {
	paths := allMatches("`((?:[a-z]+|\\*)/[a-z0-9_./]+)`", read(t, "architecture.md"))
	if len(paths) < 20 {
		t.Fatalf("got the paths %q, want at least 20", paths)
	}
	for _, path := range paths {
		if _, err := os.Stat("../" + strings.Replace(path, "*", "secgossip/internal", 1)); err != nil {
			t.Errorf("got %v, want each file of architecture.md to exist", err)
		}
	}
}
