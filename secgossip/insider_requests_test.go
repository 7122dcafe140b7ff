package secgossip

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C08: the subject of a probe limits the requests of each relay.
func TestFloodOfVouchRequestsLeavesRoomForOtherMembers(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(4)
		asker, relay, subject, liar := all[0], all[1], all[2], all[3]
		var proofs atomic.Int64
		asker.awaitIdleTransport().HandlePackets(func(*guard.Peer, wire.PacketType, []byte) error {
			proofs.Add(1)
			return nil
		}, wire.PacketVouch)
		request := wire.Vouch{Step: wire.VouchAsk, Peer: subject.origin().Node}.Append(nil)
		for i := range 1000 {
			liar.send(relay, wire.PacketVouch, request)
			time.Sleep(10 * time.Millisecond)
			if i%100 == 57 {
				asker.send(relay, wire.PacketVouch, request)
			}
		}
		if got := proofs.Load(); got != 10 {
			t.Errorf("%d indirect probes of the honest host were answered, want 10", got)
		}
	})
}

// Threat K15: the keeper has dialled this stream at the member's request, and serves it like an accepted stream.
func TestEvictionClosesAReversedStream(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, liar := c.startThree()
		liar.stop()
		a.behindNAT(liar)
		liar.start()
		time.Sleep(20 * time.Second)
		for _, isEvicted := range []bool{false, true} {
			readIndex := func(conn net.Conn) error {
				if isEvicted {
					a.revoke(VerbEvict, "d")
				}
				sendFrames(conn, frame{wire.FrameValueIndex, nil})
				if _, _, err := wire.ReadFrame(conn, wire.FrameValueIndex); (err != nil) != isEvicted {
					t.Errorf("evicted: %t: got the error %v, want an error only after the eviction", isEvicted, err)
				}
				return nil
			}
			err := liar.node.transport.WithStream(t.Context(), liar.peer(a), wire.PurposeValues, time.Minute, readIndex)
			must(0, err)(t)
		}
	})
}
