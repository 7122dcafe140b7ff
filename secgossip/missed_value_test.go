package secgossip

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestOnlyALaterValueEndsTheWarningAboutAMissedEvent(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		alice := c.client("alice", "event:*")
		time.Sleep(15 * time.Second)
		alice.setValue(a, "deploy", "v1")
		time.Sleep(time.Second)
		b.crash()
		alice.fireInOrder(a, "deploy", "v2")
		time.Sleep(6 * time.Minute)
		b.start()
		time.Sleep(time.Minute)
		b.wantMissed("with an earlier value", "1 event expired")
		alice.setValue(a, "deploy", "v3")
		time.Sleep(10 * time.Second)
		b.wantMissed("with a later value", "")
	})
}

func TestWarningAboutAMissedEventEndsWithItsHandler(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		alice := c.client("alice", "event:*")
		var isRemoved atomic.Bool
		b.settings = func(config *Config) { config.HasHandler = func(string) bool { return !isRemoved.Load() } }
		time.Sleep(15 * time.Second)
		b.crash()
		alice.fireInOrder(a, "deploy", "v2")
		time.Sleep(6 * time.Minute)
		b.start()
		time.Sleep(time.Minute)
		b.wantMissed("with the handler", "1 event expired")
		isRemoved.Store(true)
		time.Sleep(10 * time.Second)
		b.wantMissed("without the handler", "")
	})
}
