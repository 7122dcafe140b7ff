package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pageName captures the title, the path and the anchor in a text such as `"Remove a host" in docs/guides/hosts.md`.
// Only the path is required.
var pageName = regexp.MustCompile(
	`(?:"([A-Z][\w ]+)\\?" in\s+\S*)?\b((?:guides|reference|internals)/[\w.-]+\.md)(?:#([\w-]+))?`)

func TestPagesThatTheProgramAndPackagesNameExist(t *testing.T) {
	t.Chdir(manualFolder)
	count := 0
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || !isShipped(path) {
			return err
		}
		for _, match := range pageName.FindAllStringSubmatch(read(t, path), -1) {
			count++
			title, page, anchor := match[1], match[2], match[3]
			text, err := os.ReadFile(page)
			hasTitle := title == "" || strings.Contains(string(text), "# "+title+"\n")
			if err != nil || !hasTitle || (anchor != "" && !hasHeading(string(text), anchor)) {
				t.Errorf("%s names %s, want an existing page and heading", path, match[0])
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
