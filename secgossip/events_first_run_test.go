package secgossip

import (
	"testing"
	"time"
)

// absence describes how a host that has never restarted is cut off until an event has expired.
type absence struct {
	hasOldEvents    bool // the origin has fired events before the host's first start
	restartsOrigin  bool
	firesOnReturn   bool // a later event reaches the host before the logs of members
	absenceDuration time.Duration
}

// cutOffHost starts the origin a and the host b, and fires the event "purge". On return, b is still cut off.
func (story absence) cutOffHost(c *cluster) (a, b *host) {
	a = c.host("a").start()
	alice := c.client("alice", "event:*")
	if story.hasOldEvents {
		alice.fireFor(a, "old", 0)
		time.Sleep(10 * time.Minute)
	}
	b = c.host("b").start().join(a)
	time.Sleep(20 * time.Second)
	if story.restartsOrigin {
		a.stop()
		a.start()
		c.settle()
	}
	c.isolate(b)
	alice.fireFor(a, "purge", 0)
	time.Sleep(story.absenceDuration)
	if story.firesOnReturn {
		alice.fireFor(a, "later", 0)
	}
	return a, b
}

func TestHostReportsAMissedEventInItsFirstRun(t *testing.T) {
	skipIfShort(t)
	for name, story := range map[string]absence{
		"first event of the origin":    {absenceDuration: 10 * time.Minute},
		"new run of the origin":        {restartsOrigin: true, absenceDuration: 10 * time.Minute},
		"later event arrives first":    {firesOnReturn: true, absenceDuration: 10 * time.Minute},
		"old events":                   {hasOldEvents: true, absenceDuration: 6 * time.Minute},
		"old events and a later event": {hasOldEvents: true, firesOnReturn: true, absenceDuration: 6 * time.Minute},
		"absence of hours":             {absenceDuration: 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				_, b := story.cutOffHost(c)
				c.net.Heal()
				time.Sleep(3 * time.Minute)
				b.wantMissed("after its return", "1 event expired while this host was down or cut off: purge by alice")
			})
		})
	}
}

// The host has asked for the old event in vain, and would not ask that member again for ten minutes. After the absence,
// a stream arrives before any packet.
func TestFirstStreamAfterAnAbsenceRevealsAMissedEvent(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := absence{hasOldEvents: true, absenceDuration: 6 * time.Minute}.cutOffHost(c)
		c.net.Hold()
		defer c.net.Release()
		c.net.Heal()
		b.join(a)
		time.Sleep(time.Second / 2)
		b.wantMissed("after the stream", "1 event expired while this host was down or cut off: purge by alice")
	})
}

func TestWarningCountsThePayloadsThatAreStillMissed(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		alice := c.client("alice", "event:*")
		time.Sleep(15 * time.Second)
		b.crash()
		alice.fireInOrder(a, "purge", "/a")
		alice.fireInOrder(a, "purge", "/b")
		time.Sleep(6 * time.Minute)
		b.start()
		time.Sleep(time.Minute)
		for _, step := range []struct{ payload, want string }{
			{"/c", "2 events expired while this host was down or cut off: 2 of purge, the last by alice"},
			{"/b", "1 event expired"},
			{"/a", ""},
		} {
			alice.fireInOrder(a, "purge", step.payload)
			c.settle()
			b.stop()
			b.start()
			time.Sleep(15 * time.Second)
			b.wantMissed("after "+step.payload, step.want)
		}
	})
}
