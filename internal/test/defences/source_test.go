package defences

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEachThreatHasARemoval(t *testing.T) {
	var got []string
	for _, r := range removals {
		got = append(got, r.id)
	}
	got = slices.Compact(slices.Sorted(slices.Values(got)))
	if want := slices.Sorted(maps.Keys(readEvidence(t))); !slices.Equal(got, want) {
		t.Errorf("removals exist for %v, want %v", got, want)
	}
}

func TestRemovalsFitTheSource(t *testing.T) {
	if testing.Short() {
		t.Skip("a removal quotes the source, so any change of a defence can make it stale")
	}
	evidence := readEvidence(t)
	for _, r := range removals {
		t.Run(r.id, func(t *testing.T) {
			if !slices.Contains(evidence[r.id], r.test) {
				t.Errorf("the test is %s, want one of %v", r.test, evidence[r.id])
			}
			if !hasTest(t, r.packageDir(), r.test) {
				t.Errorf("%s lacks %s, want the folder of that test in testDir", r.packageDir(), r.test)
			}
			if changedSource(t, r) == readFile(t, r.file) {
				t.Errorf("the new text is %q, want a text that differs from the old text", r.new)
			}
		})
	}
}

// readEvidence returns the names of the tests that internal/test/docs/evidence_test.go lists for each threat id.
func readEvidence(t *testing.T) map[string][]string {
	t.Helper()
	entry, name := regexp.MustCompile(`(?ms)^\t"([A-Z]\d\d)": (.*?),$`), regexp.MustCompile(`[\w/]+`)
	evidence := make(map[string][]string)
	for _, match := range entry.FindAllStringSubmatch(readFile(t, "internal/test/docs/evidence_test.go"), -1) {
		evidence[match[1]] = name.FindAllString(match[2], -1)
	}
	return evidence
}

// hasTest reports whether the package in dir declares the test, or the parent of a subtest.
func hasTest(t *testing.T, dir, test string) bool {
	t.Helper()
	test, _, _ = strings.Cut(test, "/")
	files, err := os.ReadDir(filepath.Join(moduleDir, dir))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		return strings.HasSuffix(file.Name(), "_test.go") &&
			strings.Contains(readFile(t, filepath.Join(dir, file.Name())), "\nfunc "+test+"(")
	})
}
