package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Releases cannot be changed, so each page that their sources and packages name must still lead to its subject.
func TestPagesThatReleasesNameKeepTheirSubjects(t *testing.T) {
	for page, subjects := range map[string][]string{
		"../README.md": {"secgossip init"},                           // the home page of the packages
		"commands.md":  {"## Exit codes"},                            // cmd/secgossip/internal/session/exit.go
		"handlers.md":  {"## What a handler is given", "## JSON"},    // handler/doc.go, handler/json.go
		"people.md":    {"SECGOSSIP_CLIENT", "--grant event:deploy"}, // packaging/github-deploy.yaml
		"protocol.md":  {"Packet"},                                   // secgossip/internal/wire/doc.go

		"autoscaling.md": {"invitation"}, "delivery.md": {"5.6."}, "deploy.md": {"--rolling"},
		"keepers.md": {"lost keeper"}, "troubleshooting.md": {"## Codes"},
	} {
		text := read(t, page)
		for _, target := range allMatches(`^See \[.*\]\((.*)\)`, text) {
			text = read(t, target)
		}
		for _, subject := range subjects {
			if !strings.Contains(strings.ToLower(text), strings.ToLower(subject)) {
				t.Errorf("%s lacks %q, but a release refers to the page for that", page, subject)
			}
		}
	}
}

func TestPagesThatTheProgramAndPackagesNameExist(t *testing.T) {
	count := 0
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || !isShipped(path) {
			return err
		}
		for _, link := range allMatches(`\bdocs/([\w/-]+\.md(?:#[\w-]+)?)`, read(t, path)) {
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

// isShipped reports whether a file is source code of the product, a help text or a part of the packages.
func isShipped(path string) bool {
	return strings.HasPrefix(path, "../packaging/") ||
		slices.Contains([]string{".go", ".proto", ".txt"}, filepath.Ext(path)) && !strings.HasSuffix(path, "_test.go")
}
