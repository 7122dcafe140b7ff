package transport

import (
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// errNoKeys: there is no session with the member, or no epoch to seal with.
var errNoKeys = errors.New("no keys with this member")

// ErrNotMember says that a member's credential does not hold any more. That was said when it
// began.
var ErrNotMember = errors.New("this node is no member any more")

// WriteToAddress sends one of memberlist's packets. It puts beside it the record
// of every node the packet says is alive or has left, so that the receiver need
// not believe us.
func (t *Transport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	peer, err := t.peerAt(addr)
	if err != nil {
		return time.Time{}, writeError(err)
	}
	evidence, requests := t.checker.TrackSentPacket(peer, b)
	payload, ahead, err := packGossip(b, evidence)
	if err != nil {
		return time.Time{}, err // our own fault: it says nothing about the member
	}
	for _, records := range ahead {
		if err := t.Send(peer, wire.PacketRecords, records); err != nil {
			return time.Time{}, writeError(err)
		}
	}
	if err := t.Send(peer, wire.PacketGossip, payload); err != nil {
		return time.Time{}, writeError(err)
	}
	for _, v := range requests {
		_ = t.Send(peer, wire.PacketVouch, v.Append(nil)) // as the probe beside it, it may get lost
	}
	return t.now(), nil
}

// SendUntracked sends one of memberlist's packets to a member and does not count that as use of the path: the path may be dead,
// and nobody else needs to know the way. The packet may get lost.
func (t *Transport) SendUntracked(to *guard.Peer, packet []byte, evidence [][]byte) {
	p := t.sessions.get(to.Name)
	payload, _, err := packGossip(packet, evidence)
	switch {
	case err != nil || p == nil || p.isCutOff.Load():
	case p.path.isBlocked():
		t.sendByFallback(p, wire.PacketGossip, payload)
	default:
		_ = t.sendDatagram(p, wire.PacketGossip, payload)
	}
}

// writeError is the form memberlist knows for "the other end failed": with any
// other error it would never come to suspect the member.
func writeError(err error) error {
	return &net.OpError{Op: "write", Net: "udp", Err: err}
}

// packGossip makes a gossip payload of a packet and as much of its evidence as fits
// beside it. The rest goes ahead of it, in payloads of records.
func packGossip(packet []byte, evidence [][]byte) (payload []byte, ahead [][]byte, err error) {
	gossip := wire.Gossip{Packet: packet}
	n := countFitting(evidence, wire.MaxPayload-gossip.Size())
	gossip.Evidence = evidence[:n]
	if payload, err = gossip.Append(nil); err != nil {
		return nil, nil, err
	}
	ahead, err = packRecords(evidence[n:])
	return payload, ahead, err
}

// packRecords makes payloads of records and claims, as few as they fit in.
func packRecords(rest [][]byte) (payloads [][]byte, err error) {
	for len(rest) > 0 {
		n := max(1, countFitting(rest, wire.MaxPayload)) // one always fits: a record has at most wire.MaxRecord
		records, err := wire.BatchRecords.Append(nil, rest[:n])
		if err != nil {
			return nil, err
		}
		payloads = append(payloads, records)
		rest = rest[n:]
	}
	return payloads, nil
}

// SendRecords sends records of nodes to a member. They may get lost.
func (t *Transport) SendRecords(to *guard.Peer, records ...[]byte) {
	payloads, err := packRecords(records)
	if err != nil {
		return // they were read as records
	}
	for _, payload := range payloads {
		_ = t.Send(to, wire.PacketRecords, payload)
	}
}

// countFitting counts the first items that fit into so many bytes of one datagram.
func countFitting(items [][]byte, room int) int {
	n := 0
	for n < min(len(items), wire.MaxPacketItems) {
		room -= wire.LengthSize + len(items[n])
		if room < 0 {
			break
		}
		n++
	}
	return n
}

// Send seals one payload to a peer and writes it, or lets a carrier bring it if UDP
// to the peer is blocked. It never blocks for long: UDP either takes a datagram or
// loses it, and a carrier has a queue.
func (t *Transport) Send(peer *guard.Peer, kind wire.PacketType, payload []byte) error {
	err := t.sendPayload(peer, kind, payload)
	if err != nil {
		t.counters.add(packetsUnsent)
		return err
	}
	t.counters.add(packetsSent)
	return nil
}

func (t *Transport) sendPayload(peer *guard.Peer, kind wire.PacketType, payload []byte) error {
	p := t.sessions.get(peer.Name)
	if p == nil {
		return errNoKeys
	}
	if p.isCutOff.Load() {
		return ErrNotMember
	}
	if t.usePath(p) {
		t.sendByFallback(p, kind, payload)
		return nil
	}
	return t.sendDatagram(p, kind, payload)
}

// sendDatagram seals one payload and writes it to where the peer is. If none of its
// endpoints is one that our socket can send to, a stream may still get there.
func (t *Transport) sendDatagram(p *session, kind wire.PacketType, payload []byte) error {
	sender := p.primarySender.Load()
	if sender == nil {
		return errNoKeys
	}
	to, ok := t.sessions.udpEndpoint(p)
	if !ok {
		p.path.block()
		t.sendByFallback(p, kind, payload)
		return nil
	}
	if err := t.sealAndWrite(sender, to, kind, payload); err != nil {
		return t.sendElsewhere(p, sender, to, kind, payload, err)
	}
	return nil
}

// sendElsewhere sends a payload to another endpoint of a peer, because this host has no route to the first: it
// has no network of that family now, for example. Without another one it returns err.
func (t *Transport) sendElsewhere(p *session, sender *seal.Sender, first netip.AddrPort, kind wire.PacketType, payload []byte, err error) error {
	for _, at := range t.sessions.udpEndpoints(p) {
		if at != first && t.sealAndWrite(sender, at, kind, payload) == nil {
			p.moveEndpoint(at)
			return nil
		}
	}
	return err
}

func (t *Transport) sealAndWrite(sender *seal.Sender, to netip.AddrPort, kind wire.PacketType, payload []byte) error {
	datagram, err := sender.Seal(make([]byte, 0, wire.MaxDatagram), kind, payload)
	if err != nil {
		return err
	}
	_, err = t.packets.WriteToUDPAddrPort(datagram, to)
	return err
}
