package docs

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestArchitectureNamesFilesThatExist(t *testing.T) {
	t.Chdir(manualFolder)
	paths := allMatches("`((?:[a-z]+|\\*)/[a-z0-9_./]+)`", read(t, "internals/architecture.md"))
	if len(paths) < 20 {
		t.Fatalf("got the paths %q, want at least 20", paths)
	}
	for _, path := range paths {
		if _, err := os.Stat("../" + strings.Replace(path, "*", "secgossip/internal", 1)); err != nil {
			t.Errorf("got %v, want each file of architecture.md to exist", err)
		}
	}
}

func TestArchitectureShowsEachGroupOfTheTree(t *testing.T) {
	t.Chdir(manualFolder)
	groups, err := os.ReadDir("../internal")
	if err != nil {
		t.Fatal(err)
	}
	shown := firstColumn(t, "internals/architecture.md", "## The tree")
	for _, group := range groups {
		if group.IsDir() && !slices.Contains(shown, "internal/"+group.Name()) {
			t.Errorf("the tree in architecture.md lacks internal/%s", group.Name())
		}
	}
}
