package secgossip

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// leaveToReturn stops the node as a service restart does.
func (h *host) leaveToReturn() {
	h.c.t.Helper()
	if err := h.node.LeaveToReturn(); err != nil {
		h.c.t.Fatal(err)
	}
	h.stop()
}

func TestRestartedNodeFindsTheClusterThoughTheFirstHostIsDown(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := new(logBuffer)
		c.logger = slog.New(slog.NewTextHandler(log, nil))
		a, b, d := c.startThree() // b and d joined a, and learned of each other from a
		a.crash()
		time.Sleep(time.Minute)
		b.leaveToReturn()
		time.Sleep(time.Second)
		b.start()
		c.settle()
		if got := d.statuses(); got != "a failed, b alive, d alive" {
			t.Errorf("d sees %q", got)
		}
		if got := d.observations.memberEvents(); slices.Contains(got, "member-failed b") || !slices.Contains(got, "member-leave b") {
			t.Errorf("d received %q, want that b left and came back", got)
		}
		if got := lines(log, "at=b", "level=WARN"); len(got) != 0 {
			t.Errorf("b warns of %q", got)
		}
	})
}

// All hosts shut down in turn, so the last host has recorded all others as left. It gets a new address and
// starts first.
func TestClusterThatWasShutDownFindsItselfAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		for _, h := range []*host{a, b, d} {
			h.leaveToReturn()
			c.settle()
		}
		d.addr = netip.MustParseAddrPort("198.51.100.4:7946")
		for _, h := range []*host{d, b, a} {
			h.start()
			time.Sleep(time.Minute)
		}
		c.wantConverged(a, b, d)
	})
}

// The link between two sites comes up after their hosts have started.
func TestSitesThatWereShutDownFindEachOther(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		e := c.host("e").start().join(a)
		c.settle()
		all := []*host{a, b, d, e}
		for _, h := range all {
			h.leaveToReturn()
			c.settle()
		}
		c.net.Partition([]netip.Addr{a.addr.Addr(), b.addr.Addr()}, []netip.Addr{d.addr.Addr(), e.addr.Addr()})
		for _, h := range all {
			h.start()
		}
		time.Sleep(10 * time.Minute)
		if got := a.statuses(); got != "a alive, b alive, d failed, e failed" {
			t.Fatalf("a sees %q, want its own site alive", got)
		}
		c.net.Heal()
		time.Sleep(time.Minute)
		c.wantConverged(all...)
	})
}

// After a power cut, each host gets the previous address of another host, as from a DHCP server that has lost
// its leases.
func TestNodesThatSwappedAddressesFindEachOther(t *testing.T) {
	skipIfShort(t)
	for count := 2; count <= 4; count++ {
		inBubble(t, func(t *testing.T, c *cluster) {
			all := []*host{c.host("a").start()}
			for _, name := range []string{"b", "d", "e"}[:count-1] {
				all = append(all, c.host(name).start().join(all[0]))
			}
			time.Sleep(5 * time.Second)
			for _, h := range all {
				h.crash()
			}
			first := all[0].addr
			for i, h := range all[:count-1] {
				h.addr = all[i+1].addr
			}
			all[count-1].addr = first
			for _, h := range all {
				h.start()
			}
			time.Sleep(time.Minute)
			c.wantConverged(all...)
		})
	}
}

// After the same swap, a and d meet first, and so do b and e. Each pair then holds the last known addresses of
// the other pair. Only the former addresses of the nodes themselves lead to the other pair.
func TestPairsThatSwappedAddressesFindEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		e := c.host("e").start().join(a)
		time.Sleep(5 * time.Second)
		all := []*host{a, b, d, e}
		for _, h := range all {
			h.crash()
		}
		a.addr, b.addr, d.addr, e.addr = b.addr, d.addr, e.addr, a.addr
		c.net.Partition([]netip.Addr{a.addr.Addr(), d.addr.Addr()}, []netip.Addr{b.addr.Addr(), e.addr.Addr()})
		for _, h := range all {
			h.start()
		}
		time.Sleep(time.Minute)
		if got, want := a.statuses(), "a alive, b failed, d alive, e failed"; got != want {
			t.Fatalf("a sees %q, want %q", got, want)
		}
		c.net.Heal()
		time.Sleep(time.Minute)
		c.wantConverged(all...)
	})
}

// Both remaining members have moved. One has the old address of a dead member, where the other must find it.
func TestMemberIsFoundAtTheAddressOfAnother(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		time.Sleep(5 * time.Second)
		for _, h := range []*host{a, b, d} {
			h.crash()
		}
		a.addr, b.addr = netip.MustParseAddrPort("198.51.100.4:7946"), d.addr
		a.start()
		b.start()
		time.Sleep(time.Minute)
		if got := a.statuses(); got != "a alive, b alive, d failed" {
			t.Errorf("a sees %q", got)
		}
	})
}

// Members do not contact a node that left for good, and that node contacts no member at its next start.
func TestNobodyWaitsForAMemberThatLeftForGood(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		log := new(logBuffer)
		c.logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		a, b, d := c.startThree()
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		d.crash()
		b.leaveToReturn()
		b.start()
		c.settle()
		if got := a.statuses(); got != "a alive, b alive, d left" {
			t.Errorf("a sees %q", got)
		}
		tried := len(lines(log, "host is still unreachable", "node=d"))
		time.Sleep(10 * time.Minute)
		if got := len(lines(log, "host is still unreachable", "node=d")); tried > 1 || got != tried {
			t.Errorf("d was tried %d times, and %d more later on", tried, got-tried)
		}
		d.start()
		time.Sleep(time.Minute)
		if got := d.statuses(); got != "d alive" {
			t.Errorf("d sees %q", got)
		}
	})
}

// A host was down for so long that all certificates in its roster have expired. The other host has renewed
// its certificate and has forgotten the first host.
func TestHostThatWasOffForLongFindsTheOthers(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		c.issueFor(b, "b", 5*time.Hour)
		b.settings = func(c *Config) { c.ReconnectTimeout = 24 * time.Hour }
		a.start()
		b.start().join(a)
		c.settle()
		a.stop()
		b.stop()
		c.issue(b, "b")
		b.start()
		time.Sleep(30 * time.Hour)
		if got := b.statuses(); got != "b alive" {
			t.Fatalf("b sees %s, want a forgotten", got)
		}
		b.stop()
		a.start() // b is down, and a must keep its address for the next run
		time.Sleep(time.Minute)
		a.stop()
		b.start()
		a.start()
		time.Sleep(time.Minute)
		if got := a.statuses(); got != "a alive, b alive" {
			t.Errorf("a sees %s", got)
		}
	})
}
