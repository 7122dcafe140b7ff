package secgossip

import (
	"fmt"
	"testing"
	"time"
)

// memberlist's queue drops items of equal length under load, so queries use a separate queue. All queries of
// a burst must reach every node.
func TestBurstOfQueriesReachesEverybody(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all, somebody := c.startHosts(30), c.client("memo", "query:*")
		const burst = 20
		for i := range burst {
			if _, err := all[0].node.Ask(somebody.signQuery(all[0], fmt.Sprintf("load%02d", i), nil), somebody.publicKey()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		for _, h := range all {
			if got := len(h.observations.receivedQueries()); got != burst {
				t.Errorf("%s got %d queries, want %d", h.name, got, burst)
			}
		}
	})
}
