package secgossip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

const temporaryTag = "secgossip.temporary"

// startTemporary starts a temporary host that joins another host.
func (c *cluster) startTemporary(name string, seed *host, roles ...pki.Role) *host {
	h := c.host(name, roles...).start(temporaryTag, "yes").join(seed)
	c.settle()
	return h
}

// wantStates compares the other members of a host with a text such as "b left/vanished, d alive/alive".
func (h *host) wantStates(when, want string) {
	h.c.t.Helper()
	var all []string
	for _, m := range h.node.Members() {
		if m.Name != h.name {
			all = append(all, fmt.Sprintf("%s %s/%s", m.Name, m.Status, m.State))
		}
	}
	if got := strings.Join(all, ", "); got != want {
		h.c.t.Errorf("%s, %s lists %q, want %q", when, h.name, got, want)
	}
}

func (h *host) problemCodes() (codes []string) {
	for _, p := range h.node.ListProblems() {
		if p.Severity != problem.Advice || p.Code == problem.TemporaryNoAnswer.Code {
			codes = append(codes, p.Code)
		}
	}
	return codes
}

func TestTemporaryHostVanishesAfterTenMinutes(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		crashed, stopped := c.startTemporary("crashed", a), c.startTemporary("stopped", a)
		crashed.crash()
		stopped.leaveToReturn()
		time.Sleep(9 * time.Minute)
		a.wantStates("after 9 minutes", "crashed failed/failed, stopped left/away")
		if got, want := a.problemCodes(), []string{problem.TemporaryNoAnswer.Code}; !slices.Equal(got, want) {
			t.Errorf("after 9 minutes, the problems are %q, want %q", got, want)
		}
		if slices.ContainsFunc(a.node.ListProblems(), func(p Problem) bool { return p.Severity != problem.Advice }) {
			t.Error("a host that needs no action causes a warning")
		}
		before := len(a.observations.memberEvents())
		time.Sleep(2 * time.Minute)
		events := slices.Sorted(slices.Values(a.observations.memberEvents()[before:]))
		if want := []string{"member-leave crashed", "member-leave stopped"}; !slices.Equal(events, want) {
			t.Errorf("the events are %q, want %q", events, want)
		}
		a.wantStates("after 11 minutes", "crashed left/vanished, stopped left/vanished")
		if got, missing := a.problemCodes(), c.rotate(a).Missing; len(got)+len(missing) > 0 {
			t.Errorf("the problems are %q, and a rotation misses %q, want none", got, missing)
		}
		if got := a.revoke(VerbEvict, "other").Missing; !slices.Equal(got, []string{"crashed", "stopped"}) {
			t.Errorf("an eviction misses %q, want both hosts", got)
		}
		if _, isTaken := a.node.Holder("crashed"); !isTaken {
			t.Error("the name of the host is free, although the host may only be cut off")
		}
		a.stop()
		a.start().wantStates("after a restart", "crashed left/vanished, stopped left/vanished")
		crashed.start(temporaryTag, "yes")
		c.settle()
		a.wantStates("after its return", "crashed alive/alive, stopped left/vanished")
	})
}

func TestTemporaryHostThatWasCutOffRejoins(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		b, d := c.startTemporary("b", a), c.startTemporary("d", a)
		c.net.Partition([]netip.Addr{a.addr.Addr(), d.addr.Addr()}, []netip.Addr{b.addr.Addr()})
		time.Sleep(12 * time.Minute)
		b.wantStates("while it is cut off", "a failed/failed, d left/vanished")
		c.net.Heal()
		time.Sleep(15 * time.Second)
		b.wantStates("afterwards", "a alive/alive, d alive/alive")
		d.wantStates("afterwards", "a alive/alive, b alive/alive")
	})
}

func TestOnlyTheCurrentTagOfAHostThatIsNoKeeperCounts(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		keeper, former := c.startTemporary("keeper", a, pki.RoleKeeper), c.startTemporary("former", a)
		later, old := c.host("later").start().join(a), c.host("old")
		old.setVersion(9)
		old.start(temporaryTag, "yes").join(a)
		must(former.node.UpdateTags(map[string]string{temporaryTag: "no"}, nil))(t)
		must(0, later.node.SetTags(map[string]string{temporaryTag: "true"}))(t)
		c.settle()
		for _, h := range []*host{keeper, former, later, old} {
			h.crash()
		}
		time.Sleep(12 * time.Minute)
		a.wantStates("after 12 minutes",
			"former failed/failed, keeper failed/failed, later left/vanished, old failed/failed")
	})
}

// Thousands of hosts pass through a group, so no list may keep them.
func TestAbsentTemporaryHostsLeaveNoRecords(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a")
		a.settings = func(config *Config) { config.TombstoneTimeout = 15 * time.Minute }
		a.start()
		crashed, left := c.startTemporary("crashed", a), c.startTemporary("left", a)
		must(0, left.node.Leave())(t)
		left.stop()
		early := c.host("early")
		crashed.crash()
		time.Sleep(time.Minute)
		early.start().join(a)
		c.settle()
		if got := early.node.roster.Count(); got != 2 || early.node.roster.Digest() != a.node.roster.Digest() {
			t.Errorf("a new host has %d records or another digest, want 2 records and the same digest", got)
		}
		must(early.node.roster.Admit(a.peer(crashed).Raw, time.Now()))(t) // as from a member of an earlier release
		time.Sleep(10 * time.Minute)
		early.wantStates("with only the record", "a alive/alive")
		if _, removals := a.node.members.Removals(); len(removals) > 0 {
			t.Errorf("after 11 minutes, a sends %d removals, want none", len(removals))
		}
		time.Sleep(5 * time.Minute)
		a.wantStates("after the tombstone timeout", "early alive/alive")
		if _, removals := a.node.members.Removals(); len(removals) > 0 {
			t.Errorf("after the tombstone timeout, a has %d removals, want none", len(removals))
		}
		for _, one := range a.node.firstSeen.Records().Identities {
			if one.Name == "crashed" && len(one.Credential) > 0 {
				t.Error("the next trust list would still name the host")
			}
		}
		if !a.node.firstSeen.HasRenewableIdentity(pki.KindNode, "crashed") {
			t.Error("an eviction of the host could be dropped, although its certificate is valid")
		}
	})
}
