package secgossip

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// Host b boots, and DHCP answers only after its node has started.
func TestHostWithALateAddressKeepsItsAddressAndProfile(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b")
		has := addresses("127.0.0.1", b.addr.Addr().String())
		b.bindWithAddresses("0.0.0.0:7946", has)
		bind := b.settings
		b.settings = func(c *Config) { bind(c); c.Profile = "" }
		b.start().join(a)
		c.settle()
		b.node.SaveRecords()
		b.stop()

		leased := has.Swap(addresses("127.0.0.1").Load())
		b.start()
		if got := b.node.Profile(); got != ProfileInternet {
			t.Errorf("got the profile %s, want %s as in the previous run", got, ProfileInternet)
		}
		has.Store(leased)
		b.join(a)
		if got, want := a.endpointsOf(b), []string{b.addr.String()}; !slices.Equal(got, want) {
			t.Errorf("a has b at %q, want %q", got, want)
		}
	})
}

func TestNewPreferredAddressIsAMemberUpdate(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b")
		has := addresses("172.17.0.1") // the bridge of a container engine exists before DHCP answers
		b.bindWithAddresses("0.0.0.0:7946", has).start().join(a)
		c.settle()
		has.Store(&[]netip.Addr{b.addr.Addr(), netip.MustParseAddr("172.17.0.1")})
		time.Sleep(time.Minute)
		for _, h := range []*host{a, b} {
			isOther := func(event string) bool { return event != "member-update b" }
			if got := slices.DeleteFunc(h.observations.memberEvents(), isOther); len(got) != 1 {
				t.Errorf("%s got %d updates of b, want 1", h.name, len(got))
			}
		}
	})
}
