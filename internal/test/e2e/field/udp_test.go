package field

import (
	"strings"
	"testing"
)

const (
	udp    = "udp"
	stream = "stream"
)

// First, incoming UDP is blocked at b. Then its outgoing UDP is blocked too, on paths that worked before.
// Finally all filters are removed.
func TestEventsGetThroughWhileUDPIsBlockedOneWayAndBothWays(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	a, b, c := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24"), f.add("c", "198.51.100.3/24")
	f.filter(b, "input", "udp dport 7946 drop")
	f.start(a, a.gossipAddr())
	f.start(c, c.gossipAddr(), "--join", a.gossipAddr())
	f.start(b, b.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	f.awaitLogged(blockedWithin, a, blockedMessage, "b")
	f.awaitLogged(blockedWithin, c, blockedMessage, "b")
	f.awaitPaths(a, map[string]string{"b": stream, "c": udp})
	f.awaitPaths(b, map[string]string{"a": udp, "c": udp})
	f.awaitPaths(c, map[string]string{"a": udp, "b": stream})
	f.checkEventsArrive("one way")

	for _, h := range []*host{a, c} {
		f.filter(h, "input", "ip saddr 203.0.113.2 udp dport 7946 drop")
	}
	// Fire only at a and c, because events from b may be lost until b detects the block.
	f.checkEventsArrive("not noticed yet", a, c)
	f.awaitLogged(blockedWithin, b, blockedMessage, "a", "c")
	f.awaitPaths(a, map[string]string{"b": stream, "c": udp})
	f.awaitPaths(b, map[string]string{"a": stream, "c": stream})
	f.awaitPaths(c, map[string]string{"a": udp, "b": stream})
	f.checkEventsArrive("both ways")

	for _, h := range f.hosts {
		f.must(h.Unfilter(t.Context()))
	}
	f.awaitLogged(openWithin, a, recoveredMessage, "b")
	f.awaitLogged(openWithin, b, recoveredMessage, "a", "c")
	f.awaitLogged(openWithin, c, recoveredMessage, "b")
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp})
	f.awaitPaths(b, map[string]string{"a": udp, "c": udp})
	f.awaitPaths(c, map[string]string{"a": udp, "b": udp})
	f.checkEventsArrive("free")
	f.checkPathLogs([2]string{"a", "b"}, [2]string{"c", "b"}, [2]string{"b", "a"}, [2]string{"b", "c"})
	f.checkNoMemberFailed()
}

// Large packets to and from a host are dropped silently, as in a path MTU black hole. Small packets get
// through.
func TestEventsGetThroughWhereThePathIsTooNarrow(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b", "c")
	a, b, c := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24"), f.add("c", "198.51.100.3/24")
	for _, hook := range []string{"input", "output"} {
		f.filter(b, hook, "udp length > 1000 drop")
	}
	f.start(a, a.gossipAddr())
	f.start(c, c.gossipAddr(), "--join", a.gossipAddr())
	f.start(b, b.gossipAddr(), "--join", a.gossipAddr())
	f.awaitAlive()
	f.awaitLogged(blockedWithin, a, blockedMessage, "b")
	f.awaitLogged(blockedWithin, b, blockedMessage, "a", "c")
	f.awaitLogged(blockedWithin, c, blockedMessage, "b")
	f.awaitPaths(a, map[string]string{"b": stream, "c": udp})
	f.awaitPaths(b, map[string]string{"a": stream, "c": stream})
	f.awaitPaths(c, map[string]string{"a": udp, "b": stream})
	f.checkEventsArrive("short")
	f.checkEventsArrive(strings.Repeat("long ", 100))
	shown, err := f.Ask(t.Context(), operator, a.Node, "members", "--detailed", "--name", "b")
	f.check(err)
	if !strings.Contains(shown, "Path: stream (udp is blocked)") {
		t.Errorf("members --detailed shows %q, want that b is reached by stream", shown)
	}

	f.must(b.Unfilter(t.Context()))
	f.awaitLogged(openWithin, a, recoveredMessage, "b")
	f.awaitLogged(openWithin, b, recoveredMessage, "a", "c")
	f.awaitLogged(openWithin, c, recoveredMessage, "b")
	f.awaitPaths(a, map[string]string{"b": udp, "c": udp})
	f.awaitPaths(b, map[string]string{"a": udp, "c": udp})
	f.checkEventsArrive(strings.Repeat("long and free ", 35))
	f.checkPathLogs([2]string{"a", "b"}, [2]string{"c", "b"}, [2]string{"b", "a"}, [2]string{"b", "c"})
	f.checkNoMemberFailed()
}
