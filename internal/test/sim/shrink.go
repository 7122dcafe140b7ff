//go:build linux

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// shrinkScenario removes steps from a failing scenario while the same check fails, and prints the timeline of the
// result. It tries to remove half of the steps at once, then a quarter, and so on.
func shrinkScenario(s scenario) error {
	first := runChild(s)
	if len(first.Violations) == 0 {
		return errors.New("this run passes, so there is nothing to shrink")
	}
	if s.steps == "" {
		s.steps = fmt.Sprint("1-", first.LastStep)
	}
	steps, err := parseNumbers(s.steps)
	if err != nil {
		return err
	}
	isSameCheck := func(v violation) bool { return v.Check == first.Violations[0].Check }
	for size := (len(steps) + 1) / 2; size > 0; size /= 2 {
		for end := len(steps); end > 0; end -= size {
			fewer, candidate := slices.Delete(slices.Clone(steps), max(0, end-size), end), s
			candidate.steps = formatNumbers(fewer)
			if slices.ContainsFunc(runChild(candidate).Violations, isSameCheck) {
				steps, s = fewer, candidate
				fmt.Printf("%d steps still fail\n", len(steps))
			}
		}
	}
	timeline, _ := childCommand(s.args()...).CombinedOutput() // the run fails again
	fmt.Printf("%s", timeline)
	return fmt.Errorf("the run fails with %d steps", len(steps))
}

// formatNumbers returns a list for parseNumbers. An empty list gives 0, which no step has.
func formatNumbers(numbers []int) string {
	if len(numbers) == 0 {
		return "0"
	}
	var texts []string
	for _, n := range numbers {
		texts = append(texts, strconv.Itoa(n))
	}
	return strings.Join(texts, ",")
}
