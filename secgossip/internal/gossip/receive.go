package gossip

import (
	"bytes"
	"context"
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// maxQueuedPackets is the maximum number of packets of one type that wait for signature verification and, rarely, a
// disk write. Other members or the next sync repeat the statements of a dropped packet.
const maxQueuedPackets = 64

// receivedPacket holds the items of one packet and their sender.
type receivedPacket struct {
	sender *guard.Peer
	items  [][]byte
}

// SetReceiveHandler sets the handler for received statements. The handler must verify and store them, and spread the
// new statements. Each statement consists of itemCount items. Call SetReceiveHandler before Spreader.Run.
//
// Each queue calls its function in a goroutine of its own, so that a slow call delays no other packet type.
func (q *Queue) SetReceiveHandler(itemCount int, store func(from *guard.Peer, items [][]byte)) {
	q.itemCount, q.store = itemCount, store
}

// Receive queues a copy of the items of a packet for verification. It does not block. The packet type must have a queue
// on which SetReceiveHandler was called.
//
// Threat C10: one member cannot fill the queue.
func (s *Spreader) Receive(from *guard.Peer, kind wire.PacketType, items [][]byte) {
	q := s.queues[slices.IndexFunc(s.queues, func(q *Queue) bool { return q.kind == kind })]
	packet := receivedPacket{sender: from}
	for _, item := range items {
		packet.items = append(packet.items, bytes.Clone(item))
	}
	if len(items)%q.itemCount != 0 || !q.inbox.Add(from.Name, packet) {
		q.DroppedPackets.Add(1)
		q.DroppedItems.Add(uint64(len(items)))
	}
}

// storeLoop passes the received packets to q.store until ctx ends.
func (q *Queue) storeLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case item := <-q.inbox.Items():
			packet := q.inbox.Release(item)
			q.store(packet.sender, packet.items)
		}
	}
}
