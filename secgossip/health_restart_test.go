package secgossip

import (
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// A restart erases the reports of other hosts. Until they arrive again, `status` at that host misses their failures.
func TestRestartedHostSoonGetsTheProblemsOfOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		failure := Problem{Code: problem.HandlerFailed.Code, What: "backup failed", Severity: problem.Critical}
		b.settings = func(config *Config) { config.Problems = func() []Problem { return []Problem{failure} } }
		a.start()
		b.start().join(a)
		time.Sleep(time.Minute)
		for restart := range 3 { // at least two restarts are far from a periodic report
			a.stop()
			a.start()
			time.Sleep(7 * time.Second)
			got := a.node.ListProblems()
			if !slices.ContainsFunc(got, func(p Problem) bool { return p.What == failure.What }) {
				t.Errorf("restart %d: got the problems %q, want the failure of b", restart, got)
			}
		}
	})
}
