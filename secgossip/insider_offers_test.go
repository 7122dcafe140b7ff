package secgossip

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// referenceTo returns the reference to an alive message of the current run of a host.
func (h *host) referenceTo(subject *host, incarnation uint32) wire.AliveReference {
	p := h.peer(subject)
	return wire.AliveReference{Node: p.Origin().Node, Sequence: p.Record.Sequence, Incarnation: incarnation}
}

// isRequested sends an offer, and reports whether the receiver requests the message. h withholds the message.
func (h *host) isRequested(to *host, reference wire.AliveReference) bool {
	var isRequested atomic.Bool
	h.awaitIdleTransport().HandlePackets(func(_ *guard.Peer, _ wire.PacketType, payload []byte) error {
		request, err := wire.ParseAliveReferences(payload)
		if slices.Contains(request, reference) {
			isRequested.Store(true)
		}
		return err
	}, wire.PacketAliveRequest)
	h.send(to, wire.PacketAliveOffer, reference.Append(nil))
	time.Sleep(10 * time.Millisecond)
	return isRequested.Load()
}

func TestHostRequestsOnlyTheAliveMessagesThatItLacks(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, subject := c.startThree()
		known := b.referenceTo(subject, 1)
		newRecord, newHost := known, known
		newRecord.Sequence++
		newHost.Node[0]++
		for _, test := range []struct {
			name      string
			reference wire.AliveReference
			want      bool
		}{
			{"a known message", known, false},
			{"a higher incarnation", b.referenceTo(subject, 9), true},
			{"a message that was withheld", b.referenceTo(subject, 9), true},
			{"a new record", newRecord, true},
			{"a new host", newHost, true},
		} {
			if got := b.isRequested(a, test.reference); got != test.want {
				t.Errorf("%s is requested: %t, want %t", test.name, got, test.want)
			}
		}
		subject.crash()
		time.Sleep(20 * time.Second)
		if !b.isRequested(a, known) {
			t.Errorf("a sees %s, and ignores the offer about d; want a request", a.statuses())
		}
	})
}

// Threat C02: the liar forwards the genuine claim of a refutation, but keeps the message away from memberlist.
func TestClaimWithoutItsMessageHidesNoRefutation(t *testing.T) {
	const incarnation = 9
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		a, honest, subject, liar := all[0], all[1], all[2], all[3]
		claim := must(wire.SignClaim(subject.identity.Signing, c.root.Trust().Cluster(), wire.Claim{
			Subject: subject.origin(), Incarnation: incarnation, Tags: wire.TagsDigest(nil),
		}))(t)
		sendWithClaim := func(from *host, message string) {
			from.send(a, wire.PacketGossip,
				must(wire.Gossip{Evidence: [][]byte{claim}, Packet: []byte(message)}.Append(nil))(t))
			time.Sleep(time.Second)
		}
		elsewhere := *liar.peer(subject)
		elsewhere.VirtualAddr = liar.peer(liar).VirtualAddr
		refutation := honest.referenceTo(subject, incarnation)

		for name, message := range map[string]string{
			"no message": ackMessage(0), "a wrong address": aliveMessageWithMeta(&elsewhere, incarnation, "\xc0"),
		} {
			sendWithClaim(liar, message)
			if got := a.claimedIncarnation(subject); got != incarnation {
				t.Fatalf("after the claim with %s, a has the claim %d, want %d", name, got, incarnation)
			}
			if !honest.isRequested(a, refutation) {
				t.Errorf("after the claim with %s, a ignores the offer, want a request", name)
			}
		}
		sendWithClaim(honest, aliveMessageWithMeta(honest.peer(subject), incarnation, "\xc0"))
		if honest.isRequested(a, refutation) {
			t.Error("a requests a refutation that memberlist has accepted, want no request")
		}
		c.wantEvictionEndsInfluence(a, liar)
	})
}

// Threat C08: each requested message has about 30 times the size of its reference.
func TestFloodOfAliveRequestsLeavesRoomForOtherMembers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		a, honest, subject, liar := all[0], all[1], all[2], all[3]
		time.Sleep(10 * time.Second) // gossip about the joins finishes
		countAnswers := func(h *host, packets, references int) int64 {
			var answers atomic.Int64
			h.awaitIdleTransport().HandlePackets(func(from *guard.Peer, kind wire.PacketType, payload []byte) error {
				if gossip, _ := wire.ParseGossip(payload); len(gossip.Evidence) > 0 {
					answers.Add(1)
				}
				return h.node.failureReports.ReceiveGossip(from, kind, payload)
			}, wire.PacketGossip)
			for range packets {
				h.send(a, wire.PacketAliveRequest, slices.Repeat(h.referenceTo(subject, 1).Append(nil), references))
				time.Sleep(100 * time.Microsecond)
			}
			synctest.Wait()
			return answers.Load()
		}
		if got := countAnswers(liar, 50, 16); got != 64 {
			t.Errorf("the liar got %d of 800 requested messages, want 64", got)
		}
		if got := countAnswers(honest, 1, 1); got != 1 {
			t.Errorf("the honest host got %d messages, want 1", got)
		}
		c.wantEvictionEndsInfluence(a, liar)
	})
}

// countRequests sends offers of a message that h withholds, and returns the number of requests for that message.
func (h *host) countRequests(to, subject *host, offers int) int64 {
	var requests atomic.Int64
	h.awaitIdleTransport().HandlePackets(func(*guard.Peer, wire.PacketType, []byte) error {
		requests.Add(1)
		return nil
	}, wire.PacketAliveRequest)
	for range offers {
		h.send(to, wire.PacketAliveOffer, h.referenceTo(subject, 9).Append(nil))
		time.Sleep(time.Millisecond)
	}
	time.Sleep(5 * time.Second)
	return requests.Load()
}

// Threat C08: each repeated request needs a goroutine.
func TestUnansweredAliveRequestsAreRepeatedWithinALimit(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		a, honest, subject, liar := all[0], all[1], all[2], all[3]
		time.Sleep(10 * time.Second) // gossip about the joins finishes
		if got := honest.countRequests(a, subject, 1); got != 4 {
			t.Errorf("one offer caused %d requests, expected 4", got)
		}
		if got := liar.countRequests(a, subject, 50); got != 62 {
			t.Errorf("50 offers caused %d requests, expected 62, because only 4 offers have repetitions", got)
		}
	})
}

// During a mass start, a member offers true and invented messages, and withholds all of them.
func TestFalseOffersDelayNoMassStart(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		c.net.SetDelay(8*time.Millisecond, 12*time.Millisecond)
		honest := c.startHosts(2)
		liar := c.host("liar").start().join(honest[0])
		var withheld atomic.Int64
		liar.awaitIdleTransport().HandlePackets(func(*guard.Peer, wire.PacketType, []byte) error {
			withheld.Add(1)
			return nil
		}, wire.PacketAliveRequest)
		for _, name := range "abcdefghijklmn" {
			h, seed := c.host(string(name)).start(), honest[0].addr.String()
			go h.node.Join(t.Context(), []string{seed})
			honest = append(honest, h)
		}
		for round := range uint32(60) {
			var offer []byte
			for _, h := range honest {
				offer = h.referenceTo(h, 1+round%3).Append(offer)
			}
			for _, to := range liar.node.members.Peers() {
				liar.send(c.hosts[string(to.Name)], wire.PacketAliveOffer, offer)
			}
			time.Sleep(50 * time.Millisecond)
		}
		for _, h := range honest {
			if got := h.node.members.Count(); got != len(honest)+1 || len(h.changes()) > 0 {
				t.Errorf("%s lists %d live members after 3 s, with the events %q; want %d and only joins",
					h.name, got, h.changes(), len(honest)+1)
			}
			h.wantQuarantined()
		}
		if withheld.Load() == 0 {
			t.Error("the liar has received no request, want some")
		}
		c.wantEvictionEndsInfluence(honest[0], liar)
	})
}
