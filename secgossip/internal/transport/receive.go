package transport

import (
	"errors"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// receiveDatagrams reads datagrams until Shutdown. It reuses one buffer, and allocates nothing for a datagram
// that is not authentic.
func (t *Transport) receiveDatagrams() {
	// The extra byte reveals datagrams that are too long.
	buffer := make([]byte, wire.MaxDatagram+1)
	for {
		n, ends, err := t.readDatagram(buffer)
		switch {
		case err == nil:
			t.handleDatagram(buffer[:n], ends)
		case t.ctx.Err() != nil, errors.Is(err, net.ErrClosed):
			return
		default:
			// Some systems report the failure of an earlier write here. The pause prevents a busy loop.
			retry.Sleep(t.ctx, time.Millisecond)
		}
	}
}

// handleDatagram decrypts one datagram and passes its payload to the handler.
func (t *Transport) handleDatagram(datagram []byte, ends arrival) {
	opened, drop := t.sessions.inbox.Open(datagram, nil)
	if drop != seal.Accepted {
		t.counters.addDrop(drop)
		return
	}
	t.recordReceived(opened.Peer, opened.Type)
	t.lastDatagram.Store(int64(time.Since(t.startTime)))
	if opened.MayBeForwarded { // threat C01: a forwarder can send it from any address
		opened.Peer.recordEpoch(opened.Epoch)
	} else {
		opened.Peer.recordArrival(ends)
		opened.Peer.recordDatagram(ends.source, opened.Epoch)
		t.sources.recordSource(opened.Peer.peer.Load().Name, slots.SourceOf(ends.source.Addr()))
	}
	if err := t.dispatchPacket(opened.Peer.peer.Load(), opened.Type, opened.Payload); err != nil {
		t.counters.add(dropForged)
	}
}

// recordReceived records the arrival of a packet by any route. It counts path checks separately from other packets.
func (t *Transport) recordReceived(p *session, kind wire.PacketType) {
	p.lastPacket.Store(int64(time.Since(t.startTime)))
	switch kind {
	case wire.PacketPathChallenge, wire.PacketPathResponse:
		t.counters.add(pathChecksReceived)
	default:
		t.counters.add(packetsReceived)
	}
}

// Deliver queues messages of a member for memberlist. If the queue is full, it drops the messages and returns false.
func (t *Transport) Deliver(from *guard.Peer, messages []guard.Message) bool {
	select {
	case t.packetCh <- &memberlist.Packet{
		Buf: guard.EncodePacket(messages), From: net.UDPAddrFromAddrPort(from.VirtualAddr), Timestamp: time.Now(),
	}:
		return true
	default:
		t.counters.add(packetsOverflow)
		return false
	}
}
