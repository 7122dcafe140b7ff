package scale

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

func (c *crowd) randomStub() *stub { return c.stubs[rand.IntN(len(c.stubs))] }

// after calls f after a delay, unless the crowd is closed by then.
func (c *crowd) after(delay time.Duration, f func()) {
	time.AfterFunc(delay, func() {
		if c.ctx.Err() == nil {
			f()
		}
	})
}

// The gossip between stubs has the fanout and the interval of the profile lan.
const (
	gossipFanout   = 3
	gossipInterval = 200 * time.Millisecond
	gossipRounds   = 5
)

// gossip calls deliver for random stubs, in the given number of rounds. The first round starts at once.
func (c *crowd) gossip(rounds int, deliver func(to *stub)) {
	for round := range rounds {
		delay := time.Duration(round)*gossipInterval + c.hop/2 + rand.N(c.hop)
		c.after(delay, func() {
			for range gossipFanout {
				deliver(c.randomStub())
			}
		})
	}
}

// NoteRecord gossips each record of the real node to the stubs.
func (c *crowd) NoteRecord(_, after *guard.Peer) {
	if strings.HasPrefix(string(after.Name), stubPrefix) {
		return
	}
	c.realNode.Store(after)
	c.stubs[0].learnRecord(after)
}
