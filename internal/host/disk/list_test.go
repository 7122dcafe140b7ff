package disk

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestListMatchingTakesTheFolderLiterally(t *testing.T) {
	folder := filepath.Join(newTempDir(t), "state [copy]")
	if got, err := ListMatching(folder, "*.log"); got != nil || err != nil {
		t.Errorf("a missing folder: got %q (%v), want no names and no error", got, err)
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"b.log", "a.log", "c.txt"} {
		if err := os.WriteFile(filepath.Join(folder, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"a.log", "b.log"}
	if got, err := ListMatching(folder, "*.log"); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}
