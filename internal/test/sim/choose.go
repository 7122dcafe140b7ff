//go:build linux

package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// seedBudget limits the commands of all chosen seeds. Commands stand for processor time, which differs in each run.
const seedBudget = 2400

// chooseSeeds runs the stories and the candidates, and prints the value for fixedSeeds. It repeatedly takes the seed
// that reaches most new blocks of code for each command.
func (s *search) chooseSeeds(candidates []int) error {
	if len(kernel.ListReachedBlocks()) == 0 || len(candidates) == 0 {
		return errors.New("-choose needs -seeds, and a simulator from `build -marks`")
	}
	stories, seeds := listStoryScenarios(false), listScenarios(scenario{}, candidates, false)
	s.reports = make(map[scenario]report)
	err := errors.Join(s.runScenarios(stories), s.runScenarios(seeds))
	isReached := make(map[int]bool)
	take := func(all ...scenario) (total int) {
		for _, one := range all {
			for _, block := range s.reports[one].Blocks {
				isReached[block] = true
			}
		}
		return len(isReached)
	}
	gain := func(one scenario) float64 {
		r := s.reports[one]
		news := slices.DeleteFunc(slices.Clone(r.Blocks), func(block int) bool { return isReached[block] })
		return float64(len(news)) / float64(max(1, r.Commands))
	}
	byStories := take(stories...)
	var chosen []int
	for spent := 0; spent < seedBudget; {
		best := slices.MaxFunc(seeds, func(a, b scenario) int { return cmp.Compare(gain(a), gain(b)) })
		if gain(best) == 0 {
			break
		}
		take(best)
		chosen, spent = append(chosen, int(best.seed)), spent+s.reports[best].Commands
	}
	slices.Sort(chosen)
	fmt.Printf("The stories reach %d blocks, with the chosen seeds %d, and with all seeds %d.\n",
		byStories, take(), take(seeds...))
	fmt.Printf("const fixedSeeds = %q\n", formatNumbers(chosen))
	return err
}
