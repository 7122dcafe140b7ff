package field

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// mappedAddresses holds the router's addresses that are forwarded to the hosts in its private network.
var mappedAddresses = []string{"203.0.113.9:17946", "203.0.113.9:17947"}

// behindRouter creates hosts with private addresses in the network of a NAT router. The router forwards one
// UDP and TCP port to each host, and does not support hairpinning. The inner link has an MTU of 1,400 bytes,
// and a firewall drops the ICMP errors about larger packets.
func (f *field) behindRouter(names ...string) (hosts []*host) {
	router := f.add("router", "203.0.113.9/24")
	f.ip(router, "link add inside type bridge", "link set inside up mtu 1400", "addr add 192.168.7.1/24 dev inside")
	f.setSysctl(router, "net/ipv4/ip_forward", "1")
	rules := `table ip field {
	chain out { type nat hook postrouting priority srcnat; oifname eth0 masquerade; };
	chain quiet { type filter hook output priority 0; icmp type destination-unreachable drop; };
	chain in { type nat hook prerouting priority dstnat;
`
	for i, name := range names {
		h, addr := f.add(name), fmt.Sprintf("192.168.7.%d", i+2)
		f.ip(router, fmt.Sprintf("link add port%d type veth peer name outside netns %s", i, h.Namespace.Name),
			fmt.Sprintf("link set port%d master inside up mtu 1400", i))
		f.ip(h, "link del eth0", "addr add "+addr+"/24 dev outside", "link set outside up", "route add default via 192.168.7.1")
		h.Addrs = []netip.Prefix{netip.MustParsePrefix(addr + "/24")}
		rules += fmt.Sprintf("iifname eth0 meta l4proto { tcp, udp } th dport %d dnat to %s:7946\n", 17946+i, addr)
		hosts = append(hosts, h)
	}
	f.must(router.Filter(f.Context(), rules+"}; }\n"))
	return hosts
}

// Two hosts behind one NAT router are full members, and other hosts can join through them.
func TestHostsBehindPortMappingAreMembersLikeTheOthers(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c", "d")
	inside, b, c := f.behindRouter("a", "d"), f.add("b", "203.0.113.2/24"), f.add("c", "198.51.100.3/24")
	a, d := inside[0], inside[1]
	f.start(a, allAddresses, "--advertise", mappedAddresses[0])
	f.start(b, b.gossipAddr(), "--join", mappedAddresses[0])
	f.start(c, c.gossipAddr(), "--join", mappedAddresses[0])
	f.start(d, allAddresses, "--advertise", mappedAddresses[1], "--join", b.gossipAddr())
	f.awaitAlive()
	f.checkEventsArrive("mapped")
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp, "d": udp})
	if said, err := f.Ask(t.Context(), operator, a.Node, "event", "--wait", "story", "confirmed"); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
	for _, h := range []*host{b, c} {
		f.await(lab.Patience, func(ctx context.Context) error {
			members, err := f.members(ctx, h)
			if err != nil {
				return err
			}
			if got := members["a"]; got.Addr != netip.MustParseAddr("203.0.113.9") || got.Path != udp {
				return fmt.Errorf("%s reaches a at %s by %q, want the router by udp", h.name, got.Addr, got.Path)
			}
			return nil
		})
	}
	f.checkPathLogs()
	f.checkNoMemberFailed()
}

// b is behind NAT and advertises no port mapping, and a firewall separates c and d. Other members forward the
// traffic, and no host warns about its port.
func TestHostsWithoutADirectPathUseForwarding(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c", "d")
	a, c, d := f.add("a", "203.0.113.1/24"), f.add("c", "203.0.113.3/24"), f.add("d", "203.0.113.4/24")
	b := f.behindRouter("b")[0]
	f.filter(c, "input", "ip saddr 203.0.113.4 drop")
	f.start(a, allAddresses)
	for _, h := range []*host{b, c, d} {
		f.start(h, allAddresses, "--join", a.gossipAddr())
	}
	f.awaitAlive()
	f.awaitPaths(d, map[string]string{"a": udp, "b": udp, "c": "forwarded"})
	for _, from := range []*host{b, d} {
		for _, payload := range []string{"short from " + from.name, strings.Repeat("long from "+from.name+" ", 400)} {
			said, err := f.Ask(t.Context(), operator, from.Node, "event", "--coalesce=false", "--wait=20s", "story", payload)
			if err != nil {
				t.Errorf("%d bytes: %v\n%s", len(payload), err, said)
			}
		}
		if said, err := f.Ask(t.Context(), operator, from.Node, "reachability"); err != nil {
			t.Errorf("%v\n%s", err, said)
		}
	}
	if said, err := f.Ask(t.Context(), operator, a.Node, "keys", "rotate"); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
	for _, h := range f.hosts {
		if n := f.countLogLines(h, "cannot open a TCP connection"); n > 0 {
			t.Errorf("%s has warned of its port", h.name)
		}
	}
	f.checkNoMemberFailed()
}

// b has a floating address, and a's firewall drops packets from b's default source address.
func TestHostIsReachedByItsFloatingAddressAlone(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b")
	a, b := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24", "203.0.113.50/24")
	f.filter(a, "input", "ip saddr 203.0.113.2 drop")
	f.start(a, allAddresses)
	f.start(b, "203.0.113.50:7946", "--retry-join", a.gossipAddr(), "--retry-interval", "1s")
	f.awaitAlive()
	f.awaitPaths(a, map[string]string{"b": udp})
	f.awaitPaths(b, map[string]string{"a": udp})
	f.checkEventsArrive("floating")
}

// A node ignores connections to a mapped address that it does not advertise. The joining node logs this as a
// possible cause.
func TestHostBehindPortMappingThatDoesNotAdvertiseItIsNotJoined(t *testing.T) {
	f := newField(t, "b")
	a, b := f.behindRouter("a")[0], f.add("b", "203.0.113.2/24")
	f.start(a, allAddresses)
	f.start(b, b.gossipAddr(), "--retry-join", mappedAddresses[0])
	f.await(lab.Patience, func(context.Context) error {
		if f.countLogLines(b, "no host answered yet", mappedAddresses[0], "this address is missing in its --advertise") == 0 {
			return fmt.Errorf("b has not said why nobody answers")
		}
		return nil
	})
	line, err := f.Ask(t.Context(), operator, a.Node, "invite", "x")
	f.must(err)
	_, err = f.Lab.Run(t.Context(), lab.Command{Args: []string{"--home", f.PathOf("x"), "enroll"}, Stdin: line, Prefix: b.Namespace.Prefix()})
	const reason = "cannot reach the keeper: no route to 192.168.7.2:7946"
	const next = "the keeper's address 192.168.7.2 is private"
	if err == nil || !strings.Contains(err.Error(), reason) || !strings.Contains(err.Error(), next) {
		t.Errorf("enroll ended with %v, want %q and %q", err, reason, next)
	}
	for _, h := range f.hosts {
		if members, err := f.members(t.Context(), h); err != nil || len(members) != 1 {
			t.Errorf("%s sees %v, %v, want itself alone", h.name, members, err)
		}
	}
}

// a's firewall accepts only answers to its own packets, and a contacts b at b's second address.
func TestHostAnswersFromTheAddressThatWasAsked(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b")
	a, b := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24", "203.0.113.50/24")
	f.filter(a, "input", "iifname eth0 ct state new drop")
	f.start(b, allAddresses, "--advertise", "203.0.113.50")
	f.start(a, allAddresses, "--retry-join", "203.0.113.50", "--retry-interval", "1s")
	f.awaitAlive()
	f.awaitPaths(a, map[string]string{"b": udp})
	f.awaitPaths(b, map[string]string{"a": udp})
}

// a has contacted b at a floating address, which then moves to c.
func TestHostStaysAMemberWhenItsFloatingAddressMoves(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	a, b, c := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24", "203.0.113.50/24"), f.add("c", "203.0.113.3/24")
	f.start(b, allAddresses)
	f.start(a, allAddresses, "--retry-join", "203.0.113.50", "--retry-interval", "1s")
	f.start(c, allAddresses, "--retry-join", a.gossipAddr(), "--retry-interval", "1s")
	f.awaitAlive()
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp})
	f.ip(b, "addr del 203.0.113.50/24 dev eth0")
	f.ip(c, "addr add 203.0.113.50/24 dev eth0")
	f.ip(a, "neigh flush dev eth0")
	f.checkEventsArrive("after the move")
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp})
	f.checkNoMemberFailed()
}
