package secgossip

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// Two hosts reach each other only through a third host. Host b has more problems than fit into its report. With this
// length of a problem, a report that fills a whole packet is too large for forwarding.
func TestLargeWarningReachesAHostWithoutADirectPath(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a").start(), c.host("b"), c.host("d")
		b.settings = func(config *Config) {
			config.Problems = func() (all []Problem) {
				for i := range 8 {
					what := fmt.Sprintf("handler %d failed %s", i, strings.Repeat("x", 133))
					all = append(all, Problem{What: what, Severity: problem.Critical})
				}
				return all
			}
		}
		c.net.Block(b.addr.Addr(), d.addr.Addr())
		c.net.Block(d.addr.Addr(), b.addr.Addr())
		b.start().join(a)
		d.start().join(a)
		time.Sleep(3 * time.Minute) // the first report, which came by gossip, has expired
		if got := fmt.Sprint(d.problemTexts()); !strings.Contains(got, "handler 0 failed") {
			t.Errorf("d lists %.80q, want the problems of b", got)
		}
	})
}
