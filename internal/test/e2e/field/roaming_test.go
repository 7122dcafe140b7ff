package field

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// Host b moves to another network while its agent runs. All members switch to the new address, and b stays
// the same member.
func TestHostThatMovesIsFollowed(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	a, b, c := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24"), f.add("c", "198.51.100.3/24")
	f.start(a, a.gossipAddr())
	f.start(b, "0.0.0.0:7946", "--join", a.gossipAddr())
	f.start(c, c.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	f.checkEventsArrive("at home")

	// Add the new address first, because removing the last address also removes the routes.
	f.ip(b, "addr add 192.0.2.2/24 dev eth0", "addr del 203.0.113.2/24 dev eth0")
	moved := netip.MustParseAddr("192.0.2.2")
	f.awaitSeenAt(moved, b, a, c) // learned from the source address of b's packets
	f.await(movedWithin, func(context.Context) error {
		if f.countLogLines(b, "the addresses of this host have changed", moved.String()) != 1 {
			return errors.New("b has not said, once, that it has other addresses")
		}
		return nil
	})
	f.awaitSeenAt(moved, b, a, b, c)
	f.checkEventsArrive("on the road")
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp})
	f.awaitPaths(b, map[string]string{"a": udp, "c": udp})
	f.awaitPaths(c, map[string]string{"a": udp, "b": udp})
	f.checkNoMemberFailed()
}

// The host that b joins through gets a new address. b is behind NAT and cannot be reached, so it must resolve
// the name again.
func TestHostWithANewAddressIsFoundByItsName(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b")
	a, b := f.add("a", "203.0.113.1/24"), f.behindRouter("b")[0]
	f.must(b.WriteHostsFile("203.0.113.1 hub"))
	f.start(a, allAddresses)
	f.start(b, allAddresses, "--retry-join", "hub", "--retry-interval", "1s")
	f.awaitAlive()
	f.ip(a, "addr add 192.0.2.1/24 dev eth0", "addr del 203.0.113.1/24 dev eth0")
	f.must(b.WriteHostsFile("192.0.2.1 hub"))
	f.awaitSeenAt(netip.MustParseAddr("192.0.2.1"), a, b)
	f.checkEventsArrive("found again")
}

// awaitSeenAt waits until all hosts in by list a host as alive at addr.
func (f *field) awaitSeenAt(addr netip.Addr, of *host, by ...*host) {
	f.Helper()
	f.await(lab.Patience, func(ctx context.Context) error {
		for _, h := range by {
			members, err := f.members(ctx, h)
			if err != nil {
				return err
			}
			if got := members[of.name]; got.Addr != addr || got.Status != "alive" {
				return fmt.Errorf("as %s sees it %s is %s at %s, want it alive at %s", h.name, of.name, got.Status, got.Addr, addr)
			}
		}
		return nil
	})
}
