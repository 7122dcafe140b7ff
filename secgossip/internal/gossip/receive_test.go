package gossip

import (
	"testing"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestPacketWithAnIncompleteStatementIsDropped(t *testing.T) {
	q := New(Config{}).AddQueue(wire.PacketEpochs, SentDirectly)
	q.SetReceiveHandler(2, func(*guard.Peer, [][]byte) {})
	for count := 1; count <= 3; count++ {
		q.spreader.Receive(&guard.Peer{Name: "b"}, wire.PacketEpochs, make([][]byte, count))
	}
	if dropped, queued := q.DroppedPackets.Load(), len(q.inbox.Items()); dropped != 2 || queued != 1 {
		t.Errorf("%d packets were dropped and %d queued, want 2 and 1", dropped, queued)
	}
}

// The caller may reuse the buffer of a packet while the items wait for verification.
func TestStatementsOutliveTheirPacket(t *testing.T) {
	q := New(Config{}).AddQueue(wire.PacketRemovals, NoFallback)
	q.SetReceiveHandler(1, func(*guard.Peer, [][]byte) {})
	item := []byte("removal")
	q.spreader.Receive(&guard.Peer{Name: "b"}, wire.PacketRemovals, [][]byte{item})
	clear(item)
	if got := (<-q.inbox.Items()).Value.items[0]; string(got) != "removal" {
		t.Errorf("got %q, want %q", got, "removal")
	}
}
