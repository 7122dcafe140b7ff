package secgossip

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

// An event is fired while a host is cut off. Then the clocks of some other hosts jump an hour ahead, so these hosts
// send the event as expired. If all clocks jump, the host is like a machine that was paused.
func TestOnlyAMajorityOfClocksExpiresAnEvent(t *testing.T) {
	for name, test := range map[string]struct {
		others, ahead int // number of other hosts, and of those whose clocks jump
		isMissed      bool
	}{
		"paused among three hosts":      {others: 2, ahead: 2, isMissed: true},
		"paused among twelve hosts":     {others: 11, ahead: 11, isMissed: true},
		"the only other clock is ahead": {others: 1, ahead: 1},
		"one of three clocks is ahead":  {others: 2, ahead: 1},
	} {
		t.Run(name, func(t *testing.T) {
			if test.others > 2 {
				skipIfShort(t)
			}
			inBubble(t, func(t *testing.T, c *cluster) {
				var others []*host
				for i := range test.others {
					others = append(others, c.host(fmt.Sprint("h", i)))
				}
				paused := c.host("paused")
				setClocks := shareSkewedClock(others[:test.ahead]...)
				origin := others[0].start()
				for _, h := range append(others[1:], paused) {
					h.start().join(origin)
				}
				time.Sleep(time.Minute)
				for _, h := range append(others[test.ahead:], paused) {
					c.isolate(h) // so that only the hosts whose clocks jump have the event
				}
				c.client("memo", "event:*").fireFor(origin, "restart", rpcauth.DefaultEventLife)
				time.Sleep(time.Minute)
				setClocks(time.Hour)
				time.Sleep(10 * time.Second)
				c.net.Heal()
				time.Sleep(2 * time.Minute)
				want, wantWarning := []string{"restart:"}, ""
				if test.isMissed {
					want, wantWarning = nil, "1 event expired"
				}
				if got := paused.observations.names(); !slices.Equal(got, want) {
					t.Errorf("got the events %q, want %q", got, want)
				}
				paused.wantMissed("after the return", wantWarning)
			})
		})
	}
}
