package secgossip

import (
	"testing"
	"time"
)

func TestInfoCountsACrashedMemberButNoUnreachableMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		time.Sleep(5 * time.Second)
		c.isolate(b)
		d.stop() // without a leave, and its host stays on
		time.Sleep(time.Minute)
		if got := a.node.Info()["gossip"]; got["failed"] != "2" || got["crashed"] != "1" {
			t.Errorf("%s members have failed and %s have crashed, want 2 and 1", got["failed"], got["crashed"])
		}
	})
}
