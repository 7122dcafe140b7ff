package secgossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// msgpackUint is how memberlist writes one.
func msgpackUint(n uint32) string {
	switch {
	case n < 1<<7:
		return string([]byte{byte(n)})
	case n < 1<<8:
		return string([]byte{0xcc, byte(n)})
	case n < 1<<16:
		return string(binary.BigEndian.AppendUint16([]byte{0xcd}, uint16(n)))
	}
	return string(binary.BigEndian.AppendUint32([]byte{0xce}, n))
}

// msgpackString is how it writes a short text.
func msgpackString(s string) string { return string([]byte{0xa0 + byte(len(s))}) + s }

// The kinds of an accusation.
const (
	suspectMessageType = "\x03"
	deadMessageType    = "\x05"
)

// accusationMessage is memberlist's packet that says that a member is suspect or dead, by another.
func accusationMessage(kind, node string, incarnation uint32, by string) string {
	return kind + "\x83\xa4From" + msgpackString(by) + "\xabIncarnation" + msgpackUint(incarnation) + "\xa4Node" + msgpackString(node)
}

// compoundMessage makes one packet of several.
func compoundMessage(count uint32, packet func(i uint32) string) string {
	lengths, all := "", ""
	for i := range count {
		one := packet(i)
		lengths += string([]byte{0, byte(len(one))})
		all += one
	}
	return "\x07" + string([]byte{byte(count)}) + lengths + all
}

// ackMessage is memberlist's answer to a probe.
func ackMessage(sequence uint32) string {
	return "\x02\x82\xa7Payload\xc0\xa5SeqNo" + msgpackUint(sequence)
}

// sendAsMemberlist has a member send a packet as if its own memberlist had written it: with all evidence that
// the member has, and signed by it where it speaks itself.
func (h *host) sendAsMemberlist(to *host, packet string) {
	h.c.t.Helper()
	if _, err := h.node.transport.WriteToAddress([]byte(packet), memberlist.Address{Name: to.name}); err != nil {
		h.c.t.Fatal(err)
	}
}

// sendDeadClaims has a member say to another that a third one is dead, as of any incarnation that this one may
// have, and sign that.
func (h *host) sendDeadClaims(to, about *host) {
	h.c.t.Helper()
	for incarnation := range uint32(8) {
		claim := must(wire.SignClaim(h.identity.Signing, h.c.root.Trust().Cluster(), wire.Claim{
			Subject: h.peer(about).Origin(), Incarnation: incarnation, Accuser: h.origin().Node,
		}))(h.c.t)
		payload := must(wire.Gossip{Evidence: [][]byte{claim}, Packet: []byte(accusationMessage(deadMessageType, about.name, incarnation, h.name))}.Append(nil))(h.c.t)
		if err := h.node.transport.Send(h.peer(to), wire.PacketGossip, payload); err != nil {
			h.c.t.Fatal(err)
		}
	}
}

// wantQuarantined checks that nobody but these members is in quarantine at a host.
func (h *host) wantQuarantined(liars ...string) {
	h.c.t.Helper()
	if got := slices.Sorted(maps.Keys(h.node.members.ListQuarantined())); !slices.Equal(got, liars) {
		h.c.t.Errorf("%s has %q in quarantine, want %q", h.name, got, liars)
	}
}

// failures are the members that a host was told have failed.
func (h *host) failures() string {
	return strings.Join(slices.DeleteFunc(h.seen.memberEvents(), func(e string) bool { return !strings.HasPrefix(e, "member-failed") }), ", ")
}

// startHosts starts so many hosts of one cluster, n0 and on.
func (c *cluster) startHosts(size int) []*host {
	c.t.Helper()
	var all []*host
	for i := range size {
		h := c.host(fmt.Sprintf("n%d", i)).start()
		if all = append(all, h); i > 0 {
			h.join(all[0])
		}
	}
	c.settle()
	return all
}

// Threats K02 and C02: whatever a member says of the life of others, and in whose name, nobody
// fails by it, also while one packet in ten gets lost. It is caught.
func TestOneAccuserCannotFailAMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		log := c.captureLog()
		all := c.startHosts(8)
		liar, others := all[7], all[:7]
		c.net.Loss(0.1)
		for range 14 {
			for _, to := range others {
				for _, about := range others {
					if to == about {
						continue // it would contradict at once, and have an incarnation that the liar does not guess
					}
					liar.sendDeadClaims(to, about)
					liar.sendAsMemberlist(to, compoundMessage(8, func(i uint32) string { return accusationMessage(deadMessageType, about.name, i, others[i%7].name) }))
				}
			}
			time.Sleep(10 * time.Second)
		}
		for _, h := range others {
			if got := h.failures(); got != "" {
				t.Errorf("%s was told %s", h.name, got)
			}
			h.wantQuarantined(liar.name)
			if got := lines(log, "at="+h.name, "member reports live members as failed", "node="+liar.name); len(got) != 1 {
				t.Errorf("%s logs %q, want one line", h.name, got)
			}
			if want := "in quarantine for false reports or invalid data: " + liar.name; !slices.Contains(h.problemTexts(), want) {
				t.Errorf("%s lists %q, want %q", h.name, h.problemTexts(), want)
			}
		}
	})
}

// Threat C02: only who was asked for a member can say that it answers, and no other number than that
// of the probe will do.
func TestDeadMemberIsFoundThoughAnotherAnswersForIt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(12)
		liar, dead, others := all[11], all[10], all[:10]
		dead.crash()
		for range 100 {
			for _, to := range others {
				liar.sendRawGossip(to, compoundMessage(50, ackMessage))
			}
			time.Sleep(200 * time.Millisecond)
		}
		for _, h := range others {
			if got, want := h.failures(), "member-failed "+dead.name; got != want {
				t.Errorf("%s was told %q, want %q", h.name, got, want)
			}
			h.wantQuarantined()
		}
	})
}

// Threat C01: nobody but a member itself changes its tags, whatever incarnation is made up for that.
func TestNobodyChangesTheTagsOfAnother(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		liar, victim, others := all[3], all[2], all[:2]
		for incarnation := uint32(1); incarnation < 1<<31; incarnation *= 2 {
			for _, to := range all[:3] {
				liar.sendAsMemberlist(to, aliveMessage(liar.peer(victim), incarnation, "1"))
			}
			time.Sleep(time.Second)
		}
		for _, h := range others {
			if m, _ := h.node.members.Get(victim.name); len(m.Tags) > 0 || slices.Contains(h.seen.memberEvents(), "member-update "+victim.name) {
				t.Errorf("%s believes that %s has the tags %v", h.name, victim.name, m.Tags)
			}
		}
		if err := victim.node.SetTags(map[string]string{"x": "2"}); err != nil {
			t.Fatal(err)
		}
		c.settle()
		for _, h := range others {
			if m, _ := h.node.members.Get(victim.name); m.Tags["x"] != "2" {
				t.Errorf("%s does not hear the tags of %s from itself: %v", h.name, victim.name, m.Tags)
			}
			h.wantQuarantined()
		}
	})
}

// Threat C01: a member that is dead does not come back by what it signed when it was alive.
func TestDeadMemberStaysDead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		liar, dead, others := all[3], all[2], all[:2]
		dead.crash()
		for range 90 { // memberlist forgets the dead after half a minute
			for _, to := range others {
				for incarnation := range uint32(3) {
					liar.sendAsMemberlist(to, aliveMessageWithMeta(liar.peer(dead), incarnation, "\xc0"))
				}
			}
			time.Sleep(time.Second)
		}
		for _, h := range others {
			if got, want := h.failures(), "member-failed "+dead.name; got != want {
				t.Errorf("%s was told %q, want %q", h.name, got, want)
			}
			h.wantQuarantined()
		}
	})
}

// Hosts are upgraded one by one: agents that sign what they say of members, and agents that do not,
// find each other, hear of new tags and of failures.
func TestMembersThatSignAndOthersAreOneCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		var all []*host
		for i := range 7 {
			h := c.host(fmt.Sprintf("n%d", i))
			if i%2 == 0 {
				h.setVersion(1)
			}
			if all = append(all, h.start()); i > 0 {
				h.join(all[0]) // which cannot prove what it says of the others
			}
		}
		await := func(what string, reached func(h *host) bool) {
			t.Helper()
			for begin := time.Now(); time.Since(begin) < 15*time.Second; time.Sleep(100 * time.Millisecond) {
				if !slices.ContainsFunc(all, func(h *host) bool { return !reached(h) }) {
					t.Logf("%s: after %v", what, time.Since(begin))
					return
				}
			}
			for _, h := range all {
				t.Errorf("%s: %s sees %s", what, h.name, h.statuses())
			}
		}
		await("all find all", func(h *host) bool { return h.node.members.Count() == len(all) })
		for _, changed := range all[3:5] {
			if err := changed.node.SetTags(map[string]string{"x": "1"}); err != nil {
				t.Fatal(err)
			}
			await("new tags", func(h *host) bool {
				m, _ := h.node.members.Get(changed.name)
				return m.Tags["x"] == "1"
			})
		}
		for range 2 {
			dead := all[len(all)-1]
			dead.crash()
			all = all[:len(all)-1]
			await("a failure", func(h *host) bool { return h.node.members.Status(dead.identity.Name) == StatusFailed })
		}
		for _, h := range all {
			h.wantQuarantined()
		}
	})
}

// Threat C02: in a small cluster the member that lies is asked about every other one. It cannot answer for
// one that is dead.
func TestMemberCannotAckForADeadMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(3)
		honest, liar, dead := all[0], all[2], all[1]
		// Its agent is one of ours, and says that the other is dead: that must not be heard.
		honest.node.members.QuarantineMember(honest.peer(liar), errors.New("a test"))
		dead.crash()
		for range 300 {
			liar.sendAsMemberlist(honest, compoundMessage(50, ackMessage))
			time.Sleep(50 * time.Millisecond)
		}
		if got, want := honest.failures(), "member-failed "+dead.name; got != want {
			t.Errorf("%s was told %q, want %q", honest.name, got, want)
		}
	})
}

// Two members that do not reach each other hear of each other by way of the others.
func TestMembersThatOthersReachAreAlive(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		a, b := all[1], all[2]
		c.net.Block(a.addr.Addr(), b.addr.Addr())
		c.net.Block(b.addr.Addr(), a.addr.Addr())
		time.Sleep(2 * time.Minute)
		for _, h := range all {
			if got := h.failures(); got != "" {
				t.Errorf("%s was told %s", h.name, got)
			}
			h.wantQuarantined()
		}
		for _, h := range []*host{a, b} {
			if m, _ := a.node.members.Get(b.name); m.Status != StatusAlive {
				t.Errorf("%s does not see the other alive, but %s", h.name, m.Status)
			}
		}
	})
}
