package secgossip

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
)

var liarsDuration = flag.Duration("liars", 0, "how long members lie to fifty, in virtual time: an hour takes half an hour")

// One, and then three, of fifty members send all kinds of false reports. No member may fail, join or change
// its tags because of them. Real failures must be detected about as fast as usual.
func TestFiftyMembersAndTheirLiars(t *testing.T) {
	if *liarsDuration == 0 {
		t.Skip("takes minutes: run it with -liars 1h")
	}
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint(count), func(t *testing.T) { inBubble(t, func(t *testing.T, c *cluster) { c.runWithLiars(count) }) })
	}
}

// runWithLiars runs a cluster of fifty members, of which count send false reports.
func (c *cluster) runWithLiars(count int) {
	t := c.t
	c.net.SetDelay(time.Millisecond, 5*time.Millisecond)
	strangers := 0
	c.net.Tap(func(d memnet.Datagram) {
		if d.To.Addr() == outsideAddress {
			strangers++
		}
	})
	all := c.startHosts(50)
	liars, others := all[:count], all[count:]
	mortal, others := others[0], others[1:]
	usual := c.meanDetectionTime(mortal, others, func() {})
	begin, random, sent := time.Now(), rand.New(rand.NewPCG(1, 1)), 0
	lieBy := func(lies map[string]lie) {
		for _, liar := range liars {
			for _, to := range others {
				name := slices.Sorted(maps.Keys(lies))[random.IntN(len(lies))]
				if about := others[random.IntN(len(others))]; about != to {
					lies[name](liar, to, about, random)
					sent++
				}
			}
			for _, about := range others[:4] { // accusing five members would trigger the quarantine
				liar.sendDeadClaims(others[4+random.IntN(len(others)-4)], about)
			}
		}
	}
	for ; time.Since(begin) < *liarsDuration*5/6; time.Sleep(10 * time.Second) {
		lieBy(plausibleLies)
	}
	caught := make(map[string]int)
	for _, h := range others {
		for name := range h.node.members.ListQuarantined() {
			caught[name]++
		}
	}
	t.Logf("after %v, in quarantine at so many: %v", time.Since(begin), caught)
	found := c.meanDetectionTime(mortal, others, func() {
		for _, liar := range liars {
			for _, to := range others {
				plausibleLies["C02 answer for another"](liar, to, mortal, random)
				plausibleLies["C01 alive again"](liar, to, mortal, random)
			}
		}
	})
	for ; time.Since(begin) < *liarsDuration; time.Sleep(10 * time.Second) {
		lieBy(plausibleLies)
		lieBy(detectableLies)
	}
	for _, h := range others {
		if got := slices.DeleteFunc(h.changes(), func(e string) bool { return e == "member-failed "+mortal.name }); len(got) > 0 {
			t.Errorf("%s received %q", h.name, got)
		}
		if got := len(h.node.Members()); got != len(all) {
			t.Errorf("%s knows %d members, want %d", h.name, got, len(all))
		}
	}
	if strangers > 0 {
		t.Errorf("members sent %d packets to an outside address", strangers)
	}
	if found > usual*3/2 {
		t.Errorf("a dead member is found after %v, want at most 1.5 times %v", found, usual)
	}
	t.Logf("%d liars sent %d lies in %v: a dead member is found after %v, and without them after %v", count, sent, *liarsDuration, found, usual)
}

// meanDetectionTime disconnects a member several times, and returns the mean time until all others mark it as
// failed. It calls meanwhile repeatedly while it waits.
func (c *cluster) meanDetectionTime(mortal *host, others []*host, meanwhile func()) time.Duration {
	c.t.Helper()
	const times = 5
	await := func(status Status, meanwhile func()) time.Duration {
		begin := time.Now()
		for slices.ContainsFunc(others, func(h *host) bool { return h.node.members.Status(mortal.identity.Name) != status }) {
			meanwhile()
			if time.Sleep(100 * time.Millisecond); time.Since(begin) > 2*time.Minute {
				c.t.Fatalf("not everybody notices that %s is %s", mortal.name, status)
			}
		}
		return time.Since(begin)
	}
	var all []netip.Addr
	for _, h := range c.hosts {
		if h != mortal {
			all = append(all, h.addr.Addr())
		}
	}
	var sum time.Duration
	for range times {
		c.net.Partition([]netip.Addr{mortal.addr.Addr()}, all)
		sum += await(StatusFailed, meanwhile)
		c.net.Heal()
		await(StatusAlive, func() {})
	}
	return sum / times
}
