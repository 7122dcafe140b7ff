package secgossip

import (
	"testing"
	"time"
)

// A host was down for so long that all certificates in its roster have expired. The other host has renewed
// its certificate and has forgotten the first host.
func TestHostThatWasOffForLongFindsTheOthers(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		c.issueFor(b, "b", 5*time.Hour)
		b.settings = func(c *Config) { c.ReconnectTimeout = 24 * time.Hour }
		a.start()
		b.start().join(a)
		c.settle()
		a.stop()
		b.stop()
		c.issue(b, "b")
		b.start()
		time.Sleep(30 * time.Hour)
		if got := b.statuses(); got != "b alive" {
			t.Fatalf("b sees %s, want a forgotten", got)
		}
		b.stop()
		a.start() // b is down, and a must keep its address for the next run
		time.Sleep(time.Minute)
		a.stop()
		b.start()
		a.start()
		time.Sleep(time.Minute)
		if got := a.statuses(); got != "a alive, b alive" {
			t.Errorf("a sees %s", got)
		}
	})
}
