package secgossip

import (
	"testing"
	"time"
)

func TestMembersKnowTheirRoundTrips(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.net.SetDelay(30*time.Millisecond, 30*time.Millisecond)
		a, b, d := c.startThree()
		if _, err := a.node.Coordinate("nobody"); err == nil {
			t.Error("an unknown node has a coordinate")
		}
		time.Sleep(3 * time.Minute)
		theirs, own := must(a.node.Coordinate("b"))(t), must(a.node.Coordinate("d"))(t)
		if got := theirs.DistanceTo(own).Milliseconds(); got < 50 || got > 70 {
			t.Errorf("a takes b and d for %d ms apart, want about 60", got)
		}
		if got := b.node.Figures().Counters["coordinates_bad"]; got != 0 {
			t.Errorf("b refused %d coordinates", got)
		}
		d.stop()
		time.Sleep(time.Minute)
		if _, err := a.node.Coordinate("d"); err == nil {
			t.Error("the coordinate of one that failed is kept")
		}
	})
}
