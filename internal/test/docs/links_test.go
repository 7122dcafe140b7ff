package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestPagesThatTheProgramAndPackagesNameExist(t *testing.T) {
	t.Chdir(manualFolder)
	count := 0
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || !isShipped(path) {
			return err
		}
		for _, link := range allMatches(`\b((?:guides|reference|internals)/[\w.-]+\.md(?:#[\w-]+)?)`, read(t, path)) {
			count++
			page, anchor, _ := strings.Cut(link, "#")
			text, err := os.ReadFile(page)
			if err != nil || anchor != "" && !hasHeading(string(text), anchor) {
				t.Errorf("%s names docs/%s, want an existing page and heading", path, link)
			}
		}
		return nil
	})
	if err != nil || count == 0 {
		t.Errorf("found %d links (%v), want at least one", count, err)
	}
}

// isShipped reports whether a file is source code of the product, a help text, an example or a part of
// the packages.
func isShipped(path string) bool {
	return strings.HasPrefix(path, "../packaging/") || strings.HasPrefix(path, "../examples/") ||
		slices.Contains([]string{".go", ".proto", ".txt"}, filepath.Ext(path)) && !strings.HasSuffix(path, "_test.go")
}
