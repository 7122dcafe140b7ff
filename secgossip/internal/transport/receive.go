package transport

import (
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// receiveDatagrams reads datagrams until Shutdown, into one buffer. Nothing is allocated
// before a datagram has been opened.
func (t *Transport) receiveDatagrams() {
	// One byte more than a datagram may have, so that a longer one shows.
	buffer := make([]byte, wire.MaxDatagram+1)
	for {
		n, from, err := t.packets.ReadFromUDPAddrPort(buffer)
		switch {
		case err == nil:
			t.takeDatagram(buffer[:n], from)
		case t.ctx.Err() != nil, errors.Is(err, net.ErrClosed):
			return
		default:
			// Some systems report the fate of an earlier write here. Whatever
			// it is, it must not make us spin.
			t.pauseOrStop(time.Millisecond)
		}
	}
}

// pauseOrStop waits, or until Shutdown.
func (t *Transport) pauseOrStop(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.ctx.Done():
	}
}

// takeDatagram opens one datagram and passes on what it holds.
func (t *Transport) takeDatagram(datagram []byte, from netip.AddrPort) {
	opened, drop := t.sessions.inbox.Open(datagram, nil)
	if drop != seal.Accepted {
		t.counters.addDrop(drop)
		return
	}
	t.noteReceived(opened.Peer, opened.Type)
	opened.Peer.heard(from, opened.Epoch)
	t.datagram.Store(int64(t.now().Sub(t.begun)))
	t.sources.noteSource(opened.Peer.peer.Load().Name, slots.SourceOf(from.Addr()))
	if err := t.handPacketOn(opened.Peer.peer.Load(), opened.Type, opened.Payload); err != nil {
		t.counters.add(dropForged)
	}
}

// noteReceived notes that a packet of a peer came, in whichever way, and counts what
// somebody said apart from what keeps the way open.
func (t *Transport) noteReceived(p *session, kind wire.PacketType) {
	p.last.Store(int64(t.now().Sub(t.begun)))
	switch kind {
	case wire.PacketPathChallenge, wire.PacketPathResponse:
		t.counters.add(checksReceived)
	default:
		t.counters.add(packetsReceived)
	}
}

// Deliver hands messages of a member to memberlist. It is false if memberlist does not keep up.
func (t *Transport) Deliver(from *guard.Peer, messages []guard.Message) bool {
	select {
	case t.packetCh <- &memberlist.Packet{Buf: guard.Packet(messages), From: net.UDPAddrFromAddrPort(from.Virtual), Timestamp: t.now()}:
		return true
	default:
		t.counters.add(packetsOverflow)
		return false
	}
}
