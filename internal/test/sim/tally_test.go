//go:build linux

package sim

import "testing"

func TestSearchFailsUnlessItsChecksApply(t *testing.T) {
	for _, row := range []struct {
		name   string
		change func(tally)
		want   bool
	}{
		{"half of the commands are excused", func(t tally) { t.Excused[commandsWork] = 1 }, true},
		{"most commands are excused", func(t tally) { t.Excused[commandsWork] = 2 }, false},
		{"most rollouts are excused", func(t tally) { t.Excused[rolloutsEndRight] = 2 }, false},
		{"a check never applies", func(t tally) { delete(t.Applied, "results last") }, false},
		{"a check is not listed", func(t tally) { t.Applied["typo"] = 1 }, false},
	} {
		counts := newTally()
		for _, check := range randomChecks {
			counts.Applied[check] = 1
		}
		row.change(counts)
		if err := counts.checkCoverage(); (err == nil) != row.want {
			t.Errorf("%s: got %v, want success: %t", row.name, err, row.want)
		}
	}
}
