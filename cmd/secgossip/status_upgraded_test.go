package main

import (
	"testing"
	"time"
)

// A package restarts the agent in the background, so the old agent may answer the check after an upgrade.
func TestOnlyARunningAgentOfThisVersionIsUpgraded(t *testing.T) {
	for name, test := range map[string]struct {
		release, status         string
		isConverged, isUpgraded bool
	}{
		"this version":        {release(), "alive", true, true},
		"another version":     {"0.0.1", "alive", true, false},
		"no reported version": {"", "alive", true, false},
		"leaving":             {release(), "leaving", false, false},
		"left":                {release(), "left", false, false},
	} {
		answers := healthyAnswers(time.Now())
		answers.info.Sections["agent"].Values["release"] = test.release
		answers.members.Members[0].Status = test.status
		view := healthOf(answers, time.Now())
		for word, want := range map[string]bool{"converged": test.isConverged, "upgraded": test.isUpgraded} {
			if got := condition(t, word)(view); got != want {
				t.Errorf("%s: %s is %t, want %t", name, word, got, want)
			}
		}
	}
}
