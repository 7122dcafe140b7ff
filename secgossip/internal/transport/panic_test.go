package transport

import (
	"context"
	"crypto/ed25519"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestPanicInAHandshakeClosesOnlyThatStream(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b").start()
		var isFaulty atomic.Bool
		a.config.Trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
			if name == "b" && isFaulty.Load() {
				panic("a fault")
			}
			return false
		})
		join := func(from, to *node) error {
			ctx, cancel := context.WithTimeout(t.Context(), streamTimeout)
			defer cancel()
			_, _, _, err := from.dialEndpoint(ctx, ctx, to.addr, "", wire.PurposeEpoch)
			synctest.Wait()
			return err
		}
		isFaulty.Store(true)
		if join(a, b) == nil || join(b, a) == nil {
			t.Error("got a stream, want an error for the dialler and for the listener")
		}
		counted, logged := a.Counters()["strangers_dropped"], strings.Count(a.log.String(), "a fault")
		if counted != 2 || logged != 1 {
			t.Errorf("got %d counted and %d logged panics, want 2 and 1", counted, logged)
		}
		isFaulty.Store(false)
		if err := join(a, b); err != nil {
			t.Errorf("afterwards: got %v, want a stream", err)
		}
	})
}
