//go:build linux

package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// tally counts what the checks of some runs have covered.
type tally struct {
	Applied, Excused map[string]int                    // by check
	Needed           map[excuse]int                    // how often a check would have failed without the excuse
	Healings         map[time.Duration][]time.Duration // the measured times for each promised time
}

func newTally() tally {
	return tally{
		make(map[string]int), make(map[string]int), make(map[excuse]int), make(map[time.Duration][]time.Duration),
	}
}

func (t tally) addTally(other tally) {
	addCounts(t.Applied, other.Applied)
	addCounts(t.Excused, other.Excused)
	addCounts(t.Needed, other.Needed)
	for limit, times := range other.Healings {
		t.Healings[limit] = append(t.Healings[limit], times...)
	}
}

func addCounts[K comparable](sum, counts map[K]int) {
	for key, count := range counts {
		sum[key] += count
	}
}

func (t tally) printTally() {
	fmt.Println("\n applied  excused  check")
	for _, check := range slices.Sorted(slices.Values(randomChecks)) {
		fmt.Printf("%8d %8d  %s\n", t.Applied[check], t.Excused[check], check)
	}
	fmt.Println("\n  needed  excuse")
	for _, e := range slices.Sorted(maps.Keys(t.Needed)) {
		fmt.Printf("%8d  %s\n", t.Needed[e], e)
	}
	fmt.Println("\nhealings  limit  median  90th percentile  maximum")
	for _, limit := range slices.Sorted(maps.Keys(t.Healings)) {
		times := slices.Sorted(slices.Values(t.Healings[limit]))
		at := func(percent int) float64 { return times[(len(times)-1)*percent/100].Seconds() }
		fmt.Printf("%8d %4.0f s %5.1f s %14.1f s %6.1f s\n", len(times), limit.Seconds(), at(50), at(90), at(100))
	}
	fmt.Println()
}

// fullSearch is the number of random runs that must pass checkCoverage.
const fullSearch = 200

// checkCoverage returns an error if a check has never applied, or if excuses have covered most commands or rollouts.
func (t tally) checkCoverage() error {
	var problems []error
	for _, check := range randomChecks {
		if t.Applied[check] == 0 {
			problems = append(problems, fmt.Errorf("the check %q has never applied", check))
		}
	}
	for check := range t.Applied {
		if !slices.Contains(randomChecks, check) {
			problems = append(problems, fmt.Errorf("add the check %q to randomChecks", check))
		}
	}
	for _, check := range []string{commandsWork, rolloutsEndRight} {
		if t.Applied[check] < t.Excused[check] {
			problems = append(problems, fmt.Errorf("the check %q has applied to less than half of its cases", check))
		}
	}
	return errors.Join(problems...)
}
