package secgossip

import (
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// bindWithAddresses makes a host listen on bind, and simulates addrs as the addresses of its interfaces.
func (h *host) bindWithAddresses(bind string, addrs *atomic.Pointer[[]netip.Addr]) *host {
	h.settings = func(c *Config) {
		c.Bind = netip.MustParseAddrPort(bind)
		c.addresses = func(only4 bool) []netip.Addr {
			return slices.DeleteFunc(slices.Clone(*addrs.Load()), func(a netip.Addr) bool { return only4 && !a.Is4() })
		}
	}
	return h
}

func addresses(texts ...string) *atomic.Pointer[[]netip.Addr] {
	var all []netip.Addr
	for _, text := range texts {
		all = append(all, netip.MustParseAddr(text))
	}
	p := new(atomic.Pointer[[]netip.Addr])
	p.Store(&all)
	return p
}

// endpointsOf returns the endpoints in this host's copy of another host's record.
func (h *host) endpointsOf(of *host) (texts []string) {
	for _, endpoint := range h.node.roster.Get(pki.Name(of.name)).Record.Endpoints {
		texts = append(texts, endpoint.String())
	}
	return texts
}

// The addresses of host a change while it runs. All members must learn the new addresses, and none may mark a
// as failed.
func TestNewAddressOfAHostReachesAllMembers(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		has := addresses("203.0.113.1")
		a.bindWithAddresses("0.0.0.0:7946", has).start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		has.Store(&[]netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")})
		time.Sleep(time.Minute)
		if got, want := b.endpointsOf(a), []string{"203.0.113.1:7946"}; !slices.Equal(got, want) {
			t.Errorf("an address of another family: b received %q, want %q", got, want)
		}
		has.Store(&[]netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("198.51.100.1")})
		time.Sleep(40 * time.Second)
		for _, h := range []*host{a, b, d} {
			if got, want := h.endpointsOf(a), []string{"203.0.113.1:7946", "198.51.100.1:7946"}; !slices.Equal(got, want) {
				t.Errorf("%s has a at %q, want %q", h.name, got, want)
			}
		}
		// Without a usable address, the node keeps advertising its previous addresses.
		for _, left := range [][]netip.Addr{nil, {netip.MustParseAddr("127.0.0.1")}} {
			has.Store(&left)
			time.Sleep(time.Minute)
			if got := a.endpointsOf(a); len(got) != 2 {
				t.Errorf("with the addresses %v a reports it is at %q", left, got)
			}
		}
		if got := b.statuses(); got != "a alive, b alive, d alive" {
			t.Errorf("b sees %s", got)
		}
	})
}

// Events reach all hosts while UDP to one host is blocked, and Member.Path shows the TCP fallback.
func TestEventsReachAHostWhoseUDPIsBlocked(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		for _, other := range []*host{a, d} {
			c.net.BlockUDP(other.addr.Addr(), b.addr.Addr())
			c.net.BlockUDP(b.addr.Addr(), other.addr.Addr())
		}
		time.Sleep(time.Minute)
		ops := c.client("ops", "event:*")
		for i := range 20 {
			if err := ops.fire(a, "deploy", string(rune('a'+i))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		c.settle()
		for _, h := range []*host{a, b, d} {
			if got := len(h.observations.names()); got != 20 {
				t.Errorf("%s received %d events, want 20", h.name, got)
			}
			if got := h.statuses(); got != "a alive, b alive, d alive" {
				t.Errorf("%s sees %s", h.name, got)
			}
		}
		paths := make(map[string]Path)
		for _, m := range a.node.Members() {
			paths[m.Name] = m.Path
		}
		if paths["a"] != "" || paths["b"] != PathStream || paths["d"] != PathUDP {
			t.Errorf("paths from a: %v", paths)
		}
		for _, other := range []*host{a, d} {
			c.net.Unblock(other.addr.Addr(), b.addr.Addr())
			c.net.Unblock(b.addr.Addr(), other.addr.Addr())
		}
		time.Sleep(10 * time.Second)
		for _, m := range a.node.Members() {
			if m.Path == PathStream {
				t.Errorf("%s is still reached by stream", m.Name)
			}
		}
	})
}
