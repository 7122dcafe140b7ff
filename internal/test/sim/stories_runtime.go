//go:build linux

package sim

import (
	"maps"
	"os"
	"slices"
)

// pointerKeysStory is the name of a story that each search runs twice.
const pointerKeysStory = "pointer-keys"

// fillMapWithPointerKeys checks the edits for maps. The runtime has several paths that hash a key. If an edit misses a
// path, a map loses keys when it grows, or its order depends on addresses.
func (s *step) fillMapWithPointerKeys() {
	// All pointers have the same hash, so the keys must fit into a single table of the runtime.
	const keyCount = 800
	// The process ID moves the keys to other addresses in each run.
	keys := make([]int, os.Getpid()%4096+keyCount)
	keys = keys[len(keys)-keyCount:]
	numbers := make(map[*int]int)
	for i := range keys {
		numbers[&keys[i]] = i
	}
	foundCount := 0
	for i := range keys {
		if number, isFound := numbers[&keys[i]]; isFound && number == i {
			foundCount++
		}
	}
	s.expectf("maps find their keys", foundCount == keyCount, "found %d of %d keys", foundCount, keyCount)
	// The hash of the run covers this line.
	s.detailf("order of the keys: %v", slices.Collect(maps.Values(numbers)))
}
