package transport

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Two members may have no way to each other, neither by datagram nor by stream: both are behind routers, or a
// firewall is between them. Then others that reach both forward their packets. Protocol 5.13.

const (
	// maxForwarders is how many members get a packet to forward: it is not known who reaches the peer.
	maxForwarders = 3

	// forwarderLifetime is how long a member that has forwarded a packet of the peer counts as one that reaches it.
	forwarderLifetime = time.Minute

	// maxForwardsPerSecond is how many packets of one member are forwarded in a second: 300 KB.
	maxForwardsPerSecond = 256
)

// forwarder is a member that has forwarded a packet of a peer.
type forwarder struct {
	*session
	at time.Time
}

// isForwarded reports whether packets of the peer come by way of others.
func (p *session) isForwarded(now time.Time) bool {
	by := p.forwarder.Load()
	return by != nil && now.Sub(by.at) < forwarderLifetime
}

// isDirect reports whether packets are known to get to the peer without another member.
func (p *session) isDirect() bool {
	return !p.isCutOff.Load() && (p.path.isWorking() || p.fallback.isOpen())
}

// recordDial records whether a stream to a peer could be opened.
func (t *Transport) recordDial(ctx context.Context, name pki.Name, err error) {
	p := t.sessions.get(name)
	switch {
	case p == nil || errors.Is(ctx.Err(), context.Canceled): // which says nothing about the peer
	case err == nil:
		p.lastDialFailure.Store(0)
		p.port.recordAccepted()
	default:
		t.RecordDialFailure(name)
	}
}

// RecordDialFailure notes that no stream to a peer could be opened, or not soon enough.
func (t *Transport) RecordDialFailure(name pki.Name) {
	if p := t.sessions.get(name); p != nil {
		p.lastDialFailure.Store(int64(t.now().Sub(t.startTime)))
	}
}

// dialFailureLifetime is how long a peer that could not be dialled counts as one that cannot be.
const dialFailureLifetime = time.Minute

// CanDial reports whether a stream to a peer can probably be opened: the latest attempt did not fail.
func (t *Transport) CanDial(peer *guard.Peer) bool {
	p := t.sessions.get(peer.Name)
	if p == nil {
		return true
	}
	failed := p.lastDialFailure.Load()
	return failed == 0 || t.now().Sub(t.startTime)-time.Duration(failed) > dialFailureLifetime
}

func (t *Transport) supportsForwarding(p *session) bool {
	return versionOf(t.config.Party.Boot).Understands(wire.Forwarding) && p.peer.Load().Record.Version().Understands(wire.Forwarding)
}

// forward seals a packet for a peer and has others forward it. It reports whether there is anybody to do so.
func (t *Transport) forward(p *session, packet wire.FallbackPacket) bool {
	sender := p.primarySender.Load()
	if sender == nil || packet.Type == wire.PacketForward || len(packet.Payload) > wire.MaxForwardedPayload || !t.supportsForwarding(p) {
		return false
	}
	forwarders := t.pickForwarders(p)
	if len(forwarders) == 0 {
		return false
	}
	datagram, err := sender.Seal(nil, packet.Type, packet.Payload)
	if err != nil {
		return false
	}
	payload := wire.Forward{To: wire.OriginHint(p.party.Key), Datagram: datagram}.Append(nil)
	for _, by := range forwarders {
		t.sendDirectly(by, wire.PacketForward, payload)
	}
	return true
}

// pickForwarders picks members that may reach a peer: the member that last forwarded a packet of the peer, and otherwise
// some at random. A member with a public address reaches most others; a member without one may be in the network of the
// peer.
func (t *Transport) pickForwarders(p *session) (all []*session) {
	now := t.now()
	if by := p.forwarder.Load(); p.isForwarded(now) && by.isDirect() {
		all = append(all, by.session)
	}
	var public, private []*session
	for _, other := range t.usedPaths.pathsInUse(now) {
		switch {
		case other == p || !other.isDirect() || !t.supportsForwarding(other) || slices.Contains(all, other):
		case slices.ContainsFunc(other.peer.Load().Record.Endpoints, func(at netip.AddrPort) bool { return !at.Addr().IsPrivate() }):
			public = append(public, other)
		default:
			private = append(private, other)
		}
	}
	if len(all) > 0 { // the other is there in case this one has just failed
		return append(all, slices.Concat(public, private)[:min(1, len(public)+len(private))]...)
	}
	public = public[:min(len(public), maxForwarders-min(1, len(private)))]
	return append(public, private[:min(len(private), maxForwarders-len(public))]...)
}

// sendDirectly sends a packet to a peer, and by no way through others.
func (t *Transport) sendDirectly(p *session, kind wire.PacketType, payload []byte) {
	switch {
	case !t.usePath(p):
		_ = t.sendDatagram(p, kind, payload) // it may get lost as well
	case p.fallback.isOpen():
		t.sendByFallback(p, kind, payload)
	}
}

// handleForward forwards a packet to the member that it is for, or opens it if that is this node.
//
// Threat C08: a member can have packets forwarded to members alone, and not more of them than maxForwarded. A member
// that forwards a packet can drop it, but cannot read or change it.
func (t *Transport) handleForward(from *guard.Peer, payload []byte) error {
	forward, err := wire.ParseForward(payload)
	if err != nil {
		return err
	}
	if forward.To == wire.OriginHint(t.config.Party.Key) {
		return t.openForwarded(from, forward.Datagram)
	}
	to := t.config.Roster.GetByKeyHint(forward.To)
	if to == nil || !t.forwardLimiter.allowForwarding(from.Name, t.now()) {
		return nil
	}
	if p := t.sessions.get(to.Name); p != nil && !p.isCutOff.Load() && t.supportsForwarding(p) {
		t.counters.add(packetsForwarded)
		t.sendDirectly(p, wire.PacketForward, payload)
	}
	return nil
}

// openForwarded takes a packet that another member has forwarded. It says nothing about where its sender is.
func (t *Transport) openForwarded(by *guard.Peer, datagram []byte) error {
	opened, drop := t.sessions.inbox.Open(datagram, nil)
	if drop != seal.Accepted {
		return nil // mostly because it came before, by way of another
	}
	switch opened.Type {
	case wire.PacketPathChallenge, wire.PacketProbe, wire.PacketEcho, wire.PacketForward:
		return guard.ErrMalformed // they ask about direct ways
	}
	p := opened.Peer
	if forwarderSession := t.sessions.get(by.Name); forwarderSession != nil {
		p.forwarder.Store(&forwarder{forwarderSession, t.now()})
	}
	t.recordReceived(p, opened.Type)
	p.epoch.Store(opened.Epoch)
	t.confirmForwarded(p)
	return t.dispatchPacket(p.peer.Load(), opened.Type, opened.Payload)
}

// confirmForwarded tells a peer that its packets arrive by way of others, and through whom, at most once in aliveEvery.
// The peer may have no other way to know: what this node sends can have a direct way.
func (t *Transport) confirmForwarded(p *session) {
	now := int64(t.now().Sub(t.startTime))
	if before := p.lastForwardAck.Load(); before != 0 && time.Duration(now-before) < keepaliveInterval || !p.lastForwardAck.CompareAndSwap(before, now) {
		return
	}
	alive := wire.Response{Time: t.config.Clock()} // to no challenge
	t.forward(p, wire.FallbackPacket{Type: wire.PacketPathResponse, Payload: alive.Append(nil)})
}

// forwardLimiter counts the packets that are forwarded for each member in a second. The zero value is ready.
type forwardLimiter struct {
	mu          sync.Mutex
	windowStart time.Time
	counts      map[pki.Name]int
}

func (c *forwardLimiter) allowForwarding(name pki.Name, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil || now.Sub(c.windowStart) >= time.Second {
		c.windowStart, c.counts = now, make(map[pki.Name]int)
	}
	c.counts[name]++
	return c.counts[name] <= maxForwardsPerSecond
}
