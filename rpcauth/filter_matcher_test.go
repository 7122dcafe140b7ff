package rpcauth

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// liveBytes returns the size of the heap after a garbage collection.
func liveBytes() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestWaitingFiltersKeepOnlyTheirTextAndTheirResults(t *testing.T) {
	var filters []TagFilter
	for i := range MaxTagFilters {
		filters = append(filters, TagFilter{fmt.Sprint("t", i), strings.Repeat(`\pL?`, MaxTagExpr/4)})
	}
	before := liveBytes()
	var waiting []*tagMatcher
	for range 8 {
		matcher, err := compileTagFilters(filters)
		if err != nil {
			t.Fatal(err)
		}
		waiting = append(waiting, matcher)
	}
	if used := liveBytes() - before; used > 2<<20 {
		t.Errorf("the filters of 8 requests keep %d bytes, want at most 2 MiB", used)
	}
	for _, matcher := range waiting {
		if !matcher.match(map[string]string{"t7": "wéb"}) || matcher.match(map[string]string{"t7": "web-1"}) {
			t.Error("after a garbage collection, the filters do not select exactly the letters")
		}
	}
}

func TestRepeatedClassNeedsLittleMemory(t *testing.T) {
	before := liveBytes()
	compiled, err := WholeMatch("--name", `\pL{990}`)
	if used := liveBytes() - before; err != nil || used > 2<<20 {
		t.Fatalf("the expression takes %d bytes (%v), want at most 2 MiB", used, err)
	}
	if !compiled.MatchString(strings.Repeat("ä", 990)) || compiled.MatchString(strings.Repeat("ä", 991)) {
		t.Error("the expression does not match exactly 990 letters")
	}
}
