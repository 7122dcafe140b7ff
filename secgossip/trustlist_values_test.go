package secgossip

import (
	"testing"
	"time"
)

// The operator has lost the output of the trust list, and runs the command again.
func TestCorrectionListsTheValuesThatAreStillMissing(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.steal()
		s.alice.setValue(s.a, "deploy", "v1")
		s.alice.setValue(s.a, "proxy", "p1")
		time.Sleep(5 * time.Second)
		since := time.Now()
		time.Sleep(time.Minute)
		s.alice.setValue(s.k, "deploy", "evil")
		time.Sleep(5 * time.Second)
		s.k.crash()
		s.recoverFrom(s.x, Theft{Name: "k", Since: since})
		time.Sleep(30 * time.Second)
		s.x.stop()
		s.x.start()
		if got, want := s.describeSafeValues(s.x, since), "deploy=v1() proxy=p1() "; got != want {
			t.Errorf("got the values %q after the list, want %q", got, want)
		}

		c.client("bob", "admin").setValue(s.a, "proxy", "p2")
		time.Sleep(30 * time.Second)
		if got, want := s.describeSafeValues(s.x, since), "deploy=v1() "; got != want {
			t.Errorf("got the values %q after a new proxy, want %q", got, want)
		}
	})
}
