package field

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// An IPv4-only host, an IPv6-only host and a dual-stack host use the default settings. The dual-stack host
// vouches for the other two and forwards their packets.
func TestHostsOfEitherFamilyAreOneCluster(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	a := f.add("a", "203.0.113.1/24", "2001:db8::1/64")
	b, c := f.add("b", "203.0.113.2/24"), f.add("c", "2001:db8::3/64")
	f.setSysctl(b, "net/ipv6/conf/all/disable_ipv6", "1")
	f.setSysctl(c, "net/ipv6/bindv6only", "1")
	f.start(a, allAddresses)
	f.start(b, allAddresses, "--join", a.gossipAddr())
	f.start(c, allAddresses, "--join", "[2001:db8::1]:7946")
	f.awaitAlive()
	f.checkEventsArrive("at first")
	for _, want := range []struct {
		from *host
		of   string
		at   string
	}{{a, "b", "203.0.113.2"}, {a, "c", "2001:db8::3"}, {b, "a", "203.0.113.1"}, {c, "a", "2001:db8::1"}} {
		f.await(lab.Patience, func(ctx context.Context) error {
			members, err := f.members(ctx, want.from)
			if err != nil {
				return err
			}
			if got := members[want.of]; got.Addr != netip.MustParseAddr(want.at) || got.Path != udp {
				return fmt.Errorf("%s reaches %s at %s by %q, want %s by udp", want.from.name, want.of, got.Addr, got.Path, want.at)
			}
			return nil
		})
	}
	// Wait for several probes in each direction. All direct probes fail.
	f.awaitProbes(b, 10)
	f.awaitProbes(c, 10)
	f.awaitAlive()
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp})
	f.awaitPaths(b, map[string]string{"a": udp, "c": "forwarded"})
	f.awaitPaths(c, map[string]string{"a": udp, "b": "forwarded"})
	f.checkEventsArrive("later")
	f.checkNoMemberFailed()
}

// awaitProbes waits until a host has received the given number of additional packets.
func (f *field) awaitProbes(h *host, more uint64) {
	f.Helper()
	before, err := f.Counters(f.Context(), operator, h.Node)
	f.must(err)
	f.await(lab.Patience, func(ctx context.Context) error {
		now, err := f.Counters(ctx, operator, h.Node)
		if err != nil {
			return err
		}
		if got := now["packets_received"] - before["packets_received"]; got < more {
			return fmt.Errorf("%d more packets have come to %s, want %d", got, h.name, more)
		}
		return nil
	})
}
