//go:build linux

package sim

import "slices"

// knownFailures lists the faults of the product that have no fix yet. It maps the story that shows a fault to the
// check that the fault violates. The story fails when the fault is gone, so that a fix also removes its entry.
var knownFailures = map[string]string{
	// A host that is restored before it has reported the start of its step counts as "no handler".
	"restore-as-a-step-begins": rolloutsEndRight,
	// A host rejects an epoch from a time when all clocks were days behind. The keeper waits 20 s for that host before
	// it replaces the epoch.
	"rotation-with-slow-clocks": "the cluster heals in time",
}

// isKnownFailure reports whether a violation in a random run is the known failure of a story, and counts it. isSameCase
// reports whether the run meets the conditions of that story.
func (t *timeline) isKnownFailure(story string, isSameCase bool) bool {
	if !isSameCase || knownFailures[story] == "" {
		return false
	}
	t.logf("KNOWN FAILURE, as in the story %s", story)
	t.tally.Known[story]++
	return true
}

// settleKnownFailure removes the known violation of a story. It adds a violation if that failure has not occurred.
func (t *timeline) settleKnownFailure(story string) {
	t.violations = slices.DeleteFunc(t.violations, func(v violation) bool {
		return t.isKnownFailure(story, v.Check == knownFailures[story])
	})
	if knownFailures[story] != "" && t.tally.Known[story] == 0 {
		t.failf("known failures still occur", "the story passes, so remove %s from known.go", story)
	}
}
