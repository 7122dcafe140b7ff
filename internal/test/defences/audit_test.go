package defences

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// With -v, this test prints the reading list of docs/internals/audit.md.
func TestListFilesWithChecks(t *testing.T) {
	threats := make(map[string][]string)
	for _, r := range removals {
		threats[r.file] = append(threats[r.file], r.id)
	}
	for _, file := range slices.Sorted(maps.Keys(threats)) {
		if readFile(t, file) == "" {
			t.Errorf("got an empty file %s, expected a check", file)
		}
		fmt.Fprintln(t.Output(), file, slices.Compact(slices.Sorted(slices.Values(threats[file]))))
	}
}
