package secgossip

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"
)

// firewalledNetwork is a network on which connections to one address time out while closed is true.
type firewalledNetwork struct {
	Network
	target   netip.AddrPort
	isClosed *atomic.Bool
}

func (w firewalledNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	if w.isClosed.Load() && addr == w.target {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return w.Network.Dial(ctx, addr)
}

// A host's port is closed for TCP, UDP or both. The host stays a member through its outgoing connections.
// Every host reports the problem until the port is open.
func TestClosedPortIsReported(t *testing.T) {
	skipIfShort(t)
	const tcp, udp = "no member can open a TCP connection to this host at 203.0.113.3:7946", "no UDP packet of the other members reaches this host at 203.0.113.3:7946"
	for _, test := range []struct{ tcp, udp bool }{{true, false}, {false, true}, {true, true}} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.host("a"), c.host("b"), c.host("d")
			closed := new(atomic.Bool)
			for _, h := range []*host{a, b} {
				h.settings = func(config *Config) { config.Network = firewalledNetwork{config.Network, d.addr, closed} }
			}
			closed.Store(test.tcp)
			if test.udp {
				c.net.BlockUDP(a.addr.Addr(), d.addr.Addr())
				c.net.BlockUDP(b.addr.Addr(), d.addr.Addr())
			}
			a.start()
			b.start().join(a)
			d.start().join(a)
			time.Sleep(time.Minute)
			for h, where := range map[*host]string{a: "d: ", b: "d: ", d: ""} {
				got := h.node.Info()["problems"]
				// If both are closed, members may never dial d, because they use the connection that d has
				// opened.
				isUnsure := test.tcp && test.udp
				if hasKey(got, where+udp) != test.udp || hasKey(got, where+tcp) != test.tcp && !isUnsure || !isUnsure && len(got) != 1 {
					t.Errorf("closed for TCP %t, UDP %t: %s reports %q", test.tcp, test.udp, h.name, got)
				}
			}
			closed.Store(false)
			c.net.Unblock(a.addr.Addr(), d.addr.Addr())
			c.net.Unblock(b.addr.Addr(), d.addr.Addr())
			time.Sleep(2 * time.Minute)
			for _, h := range []*host{a, b, d} {
				if got := h.node.Info()["problems"]; len(got) > 0 {
					t.Errorf("open again: %s reports %q", h.name, got)
				}
			}
		})
	}
}

// A host that is down is unreachable too, but that must not be reported as a firewall problem.
func TestCrashedHostIsNotReportedAsAClosedPort(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		for _, h := range []*host{a, b} {
			h.settings = func(config *Config) { config.Profile = ProfileInternet } // slow failure detection
		}
		a.start()
		b.start().join(a)
		time.Sleep(time.Minute)
		b.crash()
		for range 60 {
			time.Sleep(time.Second)
			if got := a.node.Info()["problems"]; len(got) > 0 {
				t.Fatalf("a reports %q", got)
			}
		}
	})
}
