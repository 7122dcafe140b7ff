package transport

import (
	"bytes"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// FuzzMemberlistReceivesOnlyCheckedMessages sends arbitrary payloads from a member. memberlist must receive
// only messages that are in the payload and pass guard (threat C11).
func FuzzMemberlistReceivesOnlyCheckedMessages(f *testing.F) {
	var clusters []*cluster
	for number, state := range truststates.At(f, time.Now()) {
		c := newCluster(f, "demo")
		c.net = memnet.New()
		c.trustState = state
		c.root = state.NewRoot(f)
		c.bundle = pki.EncodeCertificates(state.Certificates[:1])
		f.Cleanup(c.net.Close)
		f.Cleanup(c.close)
		addPacketSeeds(f, uint8(number), c)
		clusters = append(clusters, c)
	}
	f.Fuzz(func(t *testing.T, state, kind uint8, payload []byte) {
		c := clusters[int(state)%len(clusters)]
		b := c.nodes["b"]
		from := b.peerOf(c.nodes["a"])
		if len(payload) > wire.MaxPayload {
			return
		}
		err := b.dispatchPacket(from, wire.PacketType(kind), payload)
		delivered := b.takeDelivered()
		if err != nil && len(delivered) != 0 {
			t.Errorf("refused with %v, and delivered %x", err, delivered)
		}
		for _, packet := range delivered {
			messages, err := guard.CheckPacket(packet, "a")
			if err != nil {
				t.Errorf("delivered %x, which is %v to guard", packet, err)
			}
			for _, m := range messages {
				if raw := guard.EncodePacket([]guard.Message{m}); !bytes.Contains(payload, raw[1:]) { // skip the type, because dead messages become suspicions
					t.Errorf("delivered %x, which nobody has sent", raw)
				}
			}
		}
		b.batches = nil
	})
}

// addPacketSeeds starts the nodes a and b, and adds packets from a to the seeds.
func addPacketSeeds(f *testing.F, state uint8, c *cluster) {
	a, b := c.pair()
	gossip := func(packet []byte, evidence ...[]byte) []byte {
		return must(wire.Gossip{Packet: packet, Evidence: evidence}.Append(nil))(f)
	}
	f.Add(state, uint8(wire.PacketGossip), gossip(ackOf(1)))
	f.Add(state, uint8(wire.PacketGossip), gossip(pingBy("a"), a.currentRecord()))
	f.Add(state, uint8(wire.PacketGossip), gossip(compound(aliveOf(c, "a"), deadBy("b", "b")), a.currentRecord(), b.currentRecord()))
	f.Add(state, uint8(wire.PacketEvents), must(wire.BatchEvents.Append(nil, [][]byte{[]byte("event")}))(f))
	f.Add(state, uint8(wire.PacketEpochs), must(wire.BatchEpochs.Append(nil, [][]byte{[]byte("statement")}))(f))
	f.Add(state, uint8(wire.PacketRecords), must(wire.BatchRecords.Append(nil, [][]byte{a.currentRecord(), b.currentRecord()}))(f))
	f.Add(state, uint8(wire.PacketQueries), must(wire.BatchQueries.Append(nil, [][]byte{[]byte("query")}))(f))
	f.Add(state, uint8(wire.PacketReplies), must(wire.BatchReplies.Append(nil, [][]byte{[]byte("reply")}))(f))
	f.Add(state, uint8(wire.PacketRelay), must(wire.BatchReplies.Append(nil, [][]byte{[]byte("reply")}))(f))
	f.Add(state, uint8(wire.PacketReplyAck), wire.ReplyAck{Kind: 1}.Append(nil))
	f.Add(state, uint8(99), []byte("x"))
}
