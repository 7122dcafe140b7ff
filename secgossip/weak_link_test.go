package secgossip

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// The link between two halves of a cluster fails for 20 seconds every five minutes. Each half reports the
// other as failed, which must not cause a quarantine.
func TestNobodyIsBlamedForAWeakLink(t *testing.T) {
	skipIfShort(t)
	for _, count := range []int{1, 6} { // number of hosts in each half
		inBubble(t, func(t *testing.T, c *cluster) {
			var far []netip.Addr
			logs := make(map[string]*logBuffer)
			var first *host
			for i := range 2 * count {
				h := c.host(fmt.Sprintf("%c", 'a'+i))
				_, logs[h.name] = h.skewClock()
				h.start()
				if first == nil {
					first = h
				} else {
					h.join(first)
				}
				if i >= count {
					far = append(far, h.addr.Addr())
				}
			}
			c.settle()
			for range 10/count + 3 {
				time.Sleep(5 * time.Minute)
				c.net.Partition(far)
				time.Sleep(20 * time.Second)
				c.net.Heal()
			}
			time.Sleep(time.Minute)
			for name, log := range logs {
				for _, line := range lines(log, "reports live members") {
					t.Errorf("%d and %d: %s reports: %s", count, count, name, line)
				}
			}
		})
	}
}
