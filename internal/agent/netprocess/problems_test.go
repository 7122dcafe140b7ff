package netprocess

import (
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// problemTexts returns the descriptions of the problems.
func problemTexts(all []secgossip.Problem) (texts []string) {
	for _, p := range all {
		texts = append(texts, p.What)
	}
	return texts
}

func TestProblemsAreListedUntilCleared(t *testing.T) {
	var f problemSet
	f.Clear("port")
	f.Set("port", problem.Problem{What: "nobody reaches port 7946"})
	f.Set("port", problem.Problem{What: "nobody reaches port 7947"})
	f.Set("clock", problem.Problem{What: "the clock is wrong"})
	there := true
	f.SetWhile(func() bool { return there }, "alone", problem.Problem{What: "nobody answers"})
	if got := problemTexts(f.listActive()); !slices.Equal(got, []string{"nobody answers", "nobody reaches port 7947", "the clock is wrong"}) {
		t.Errorf("got %q", got)
	}
	there = false
	f.Clear("port")
	if got := problemTexts(f.listActive()); !slices.Equal(got, []string{"the clock is wrong"}) {
		t.Errorf("after two are over: %q", got)
	}
}
