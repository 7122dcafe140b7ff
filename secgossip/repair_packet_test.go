package secgossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// Each sync on a stream also repairs events, so this test allows no new streams.
func TestPacketsAloneRepairALostEvent(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		var isBlocked atomic.Bool
		a, b := c.host("a"), c.host("b")
		for _, h := range []*host{a, b} {
			h.settings = func(config *Config) { config.Network = dialBlocker{config.Network, &isBlocked} }
		}
		a.start()
		b.start().join(a)
		c.settle()

		isBlocked.Store(true)
		c.net.SetLossRate(1)
		if err := c.client("memo", "event:*").fire(a, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(500 * time.Millisecond)
		if got := b.observations.names(); len(got) > 0 {
			t.Fatalf("b got %q while all packets were lost, want nothing", got)
		}
		c.net.SetLossRate(0)
		time.Sleep(5 * time.Second)
		if got, want := b.observations.names(), []string{"deploy:v1"}; !slices.Equal(got, want) {
			t.Errorf("b got %q, want %q", got, want)
		}
	})
}

// dialBlocker is a network on which each dial fails while isBlocked is true.
type dialBlocker struct {
	Network
	isBlocked *atomic.Bool
}

func (n dialBlocker) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	if n.isBlocked.Load() {
		return nil, errors.New("the test blocks TCP")
	}
	return n.Network.Dial(ctx, to)
}
