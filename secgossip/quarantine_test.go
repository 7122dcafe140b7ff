package secgossip

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// sendRawGossip sends an arbitrary memberlist packet to another member, without evidence.
func (h *host) sendRawGossip(to *host, packet string) {
	h.c.t.Helper()
	peer := h.node.roster.Get(pki.Name(to.name))
	payload := must(wire.Gossip{Packet: []byte(packet)}.Append(nil))(h.c.t)
	if err := h.node.transport.Send(peer, wire.PacketGossip, payload); err != nil {
		h.c.t.Fatal(err)
	}
}

// aliveMessage returns a memberlist alive message for a node whose tag "x" has the given one-byte value.
func aliveMessage(p *guard.Peer, incarnation uint32, x string) string {
	return aliveMessageWithMeta(p, incarnation, "\xa5\xa1\x61x\x61"+x)
}

// aliveMessageWithMeta returns a memberlist alive message with already encoded tags.
func aliveMessageWithMeta(p *guard.Peer, incarnation uint32, tags string) string {
	addr := p.VirtualAddr.Addr().As16()
	return "\x04\x86\xa4Addr\xb0" + string(addr[:]) + "\xabIncarnation" + msgpackUint(incarnation) +
		"\xa4Meta" + tags + "\xa4Node" + msgpackString(string(p.Name)) + "\xa4Port\xcd\x1f\x0a\xa3Vsn\xa6\x01\x05\x02\x01\x01\x01"
}

// Threat C20: a member that sends invalid data is reported once and stays a member. The node that caught it
// ignores its reports about other members.
func TestReportsOfAQuarantinedMemberAreIgnored(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, other, d := c.host("a"), c.host("b"), c.host("d")
		other.setVersion(1) // too old to sign its tags
		_, log := a.skewClock()
		a.start()
		other.start().join(a)
		d.start().join(a)
		c.settle()
		heard := func() (times int) {
			for _, event := range a.observations.memberEvents() {
				if event == "member-update b" {
					times++
				}
			}
			return times
		}
		b := a.node.roster.Get("b")
		d.sendRawGossip(a, aliveMessage(b, 50, "1"))
		c.settle()
		before := heard()
		if before == 0 {
			t.Fatal("a ignores the reports of d even before the quarantine")
		}
		for range 3 {
			d.sendRawGossip(a, "\x02\x01") // a malformed ack
		}
		d.sendRawGossip(a, aliveMessage(b, 60, "2"))
		c.settle()
		if heard() > before {
			t.Error("a accepts the report of d about b")
		}
		time.Sleep(time.Minute)
		if got, want := a.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("a sees %q, want %q", got, want)
		}
		if got := slices.DeleteFunc(a.observations.memberEvents(), func(e string) bool { return !strings.HasPrefix(e, "member-quarantine") }); !slices.Equal(got, []string{"member-quarantine d"}) {
			t.Errorf("a received %q", got)
		}
		if got := a.node.Info()["gossip"]; got["quarantined"] != "1" || got["convictions"] != "1" {
			t.Errorf("a counts %s in quarantine and %s convictions", got["quarantined"], got["convictions"])
		}
		if got := a.node.Info()["quarantine"]; len(got) != 1 || !strings.HasPrefix(got["d"], "for 58m") {
			t.Errorf("a lists %q in quarantine, want d for what is left of the hour", got)
		}
		if got := lines(log, "member sent invalid authenticated data", "node=d"); len(got) != 1 {
			t.Errorf("a logs %q, want one line", got)
		}
		a.awaitProblems("then", time.Second, "in quarantine for false reports or invalid data: d")
	})
}

// The quarantine does not apply to a new identity of an evicted member.
func TestNewIdentityIsNotInQuarantine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.sendRawGossip(a, "\x02\x01")
		c.settle()
		if !a.node.members.IsQuarantined("d") || b.node.members.IsQuarantined("d") {
			t.Error("d is not in quarantine at a, or is at b, to which it sent nothing")
		}
		a.revoke(VerbEvict, "d")
		d.stop()
		c.issue(d, "d")
		d.start().join(a)
		c.settle()
		if a.node.members.IsQuarantined("d") {
			t.Error("d is still in quarantine")
		}
	})
}
