package secgossip

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/events"
)

// Threat C10: one client cannot use all pull slots.
func TestUnavailablePayloadsOfOneClientDelayNoOtherClient(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		flood, other := c.client("flood", "event:*"), c.client("other", "event:*")
		c.net.SetDelay(100*time.Millisecond, 100*time.Millisecond) // the flood's pulls would take minutes
		for i := range uint32(events.MaxPulls) {
			raw := a.signAsOrigin(1+i, flood.sign("deploy", string(testPayload(int(i), 600))))
			if got, want := b.injectEvent(raw), i < events.MaxPullsPerClient; got != want {
				t.Fatalf("event %d of one client is taken: %t", i, got)
			}
		}
		c.settle()
		large := testPayload(1000, 600)
		if err := other.fireLarge(a, "deploy", large); err != nil {
			t.Fatal(err)
		}
		time.Sleep(8 * time.Second)
		wantEventDigests(t, []string{eventDigest("deploy", large)}, b)
		if wanted, _ := b.node.events.PullStatus(); wanted != events.MaxPullsPerClient {
			t.Errorf("%d payloads are wanted, want the %d of the flood", wanted, events.MaxPullsPerClient)
		}
	})
}
