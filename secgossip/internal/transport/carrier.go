package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Limits of carriers.
const (
	// maxFallbackQueue is how many packets wait for one peer: 76 KB.
	maxFallbackQueue = 64

	// fallbackTimeout bounds a dial, and a write that the peer does not take.
	fallbackTimeout = 5 * time.Second

	// fallbackRetryDelay is when a peer that could not be dialled is dialled again.
	fallbackRetryDelay = 5 * time.Second

	// keepaliveInterval is how often a reader of packets says that it is alive, and carrierIdle
	// how long a carrier lasts that nothing comes by. Writing says nothing: into a stream
	// that a firewall has forgotten it succeeds for a quarter of an hour.
	keepaliveInterval   = 10 * time.Second
	fallbackIdleTimeout = 30 * time.Second

	// maxDialledFallbacks is how many carriers we open at once: one for each peer that UDP
	// does not reach. Where it reaches nobody, a node of a larger cluster gossips
	// with these and those who opened one to it.
	maxDialledFallbacks = 32

	// maxAcceptedFallbacks is how many carriers we take, and takenPerMember from one member.
	// They last, other streams do not: half of the members' places stay for those.
	maxAcceptedFallbacks       = maxMemberStreams / 2
	acceptedFallbacksPerMember = 2 // one may still be closing
)

// A carrier brings packets to one peer by stream while UDP to it is blocked. It
// has a queue of its own and, while something is in that, a goroutine of its own:
// a peer that is slow or dead holds up nobody but itself. The zero value is ready.
type fallback struct {
	mu            sync.Mutex
	queue         []wire.FallbackPacket // one without a type says that we are alive
	isWriting     bool                  // somebody is writing what is in the queue
	streams       []*fallbackConn       // that are open, four at most; the last one is written to
	retryAt       time.Time             // not dialled before then
	lastKeepalive time.Time             // when the peer was last told that packets arrive
}

// queuePacket queues a packet. It reports whether the oldest had to go for it, and
// whether the caller must see to it that the queue is written.
func (c *fallback) queuePacket(packet wire.FallbackPacket, now time.Time) (dropped, start bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.streams) == 0 && now.Before(c.retryAt) {
		return true, false
	}
	c.queue = append(c.queue, packet)
	if dropped = len(c.queue) > maxFallbackQueue; dropped {
		c.queue = c.queue[1:]
	}
	start, c.isWriting = !c.isWriting, true
	return dropped, start
}

// nextPacket takes the oldest packet and the stream to write it to, if one is open. When nothing
// waits, the writer is done.
func (c *fallback) nextPacket() (packet wire.FallbackPacket, stream *fallbackConn, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		c.queue, c.isWriting = nil, false
		return wire.FallbackPacket{}, nil, false
	}
	packet, c.queue = c.queue[0], c.queue[1:]
	return packet, c.streamLocked(), true
}

// replaceStream is what to write to instead of a stream that failed; nil: none is open.
func (c *fallback) replaceStream(failed *fallbackConn) *fallbackConn {
	c.detach(failed)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.streamLocked()
}

// isOpen reports whether a stream is open.
func (c *fallback) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.streams) > 0
}

func (c *fallback) streamLocked() *fallbackConn {
	if len(c.streams) == 0 {
		return nil
	}
	return c.streams[len(c.streams)-1]
}

// dropQueue drops what waits: the peer cannot be dialled, and is not until again. It returns how many packets
// that were.
func (c *fallback) dropQueue(again time.Time) (dropped int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, packet := range c.queue {
		if packet.Type != 0 {
			dropped++
		}
	}
	c.queue, c.isWriting, c.retryAt = nil, false, again
	return dropped
}

// attach makes a stream the one to write to: it is new, or something came by it.
func (c *fallback) attach(s *fallbackConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams = append(slices.DeleteFunc(c.streams, func(other *fallbackConn) bool { return other == s }), s)
}

// isKeepaliveDue reports whether to tell the peer that its packets arrive.
func (c *fallback) isKeepaliveDue(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.lastKeepalive) < keepaliveInterval {
		return false
	}
	c.lastKeepalive = now
	return true
}

// detach forgets a stream that has ended. What waits goes by another that is open.
func (c *fallback) detach(s *fallbackConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams = slices.DeleteFunc(c.streams, func(other *fallbackConn) bool { return other == s })
}

// closeStreams ends the streams that are open. What waits goes by another.
func (c *fallback) closeStreams() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, stream := range c.streams {
		stream.NetConn().Close()
	}
	c.streams = nil
}

// fallbackConn is a synced stream that packets go over, both ways.
type fallbackConn struct {
	*tls.Conn
	idleTimer *time.Timer // closes what is below TLS
}

func newFallbackConn(conn *tls.Conn) (*fallbackConn, error) {
	if err := conn.SetDeadline(time.Time{}); err != nil { // the sync's
		return nil, err
	}
	raw := conn.NetConn()
	return &fallbackConn{Conn: conn, idleTimer: time.AfterFunc(fallbackIdleTimeout, func() { raw.Close() })}, nil
}

// writePacket writes one packet, or that we are alive.
func (c *fallbackConn) writePacket(packet wire.FallbackPacket, now time.Time) error {
	kind, body := wire.FrameAlive, []byte(nil)
	if packet.Type != 0 {
		var err error
		if body, err = packet.Append(nil); err != nil {
			return err
		}
		kind = wire.FramePacket
	}
	var frame bytes.Buffer // so that it is one record of TLS
	if err := wire.WriteFrame(&frame, kind, body); err != nil {
		return err
	}
	if err := c.SetWriteDeadline(now.Add(fallbackTimeout)); err != nil {
		return err
	}
	_, err := c.Write(frame.Bytes())
	return err
}

// sendByFallback sends a packet by stream, or by way of others while none is open. It never waits.
func (t *Transport) sendByFallback(p *session, kind wire.PacketType, payload []byte) {
	packet := wire.FallbackPacket{Type: kind, Payload: bytes.Clone(payload)}
	if !p.fallback.isOpen() && t.forward(p, packet) && p.isForwarded(t.now()) {
		packet = wire.FallbackPacket{} // it is on its way; this one has a stream opened, if that works by now
	}
	t.queueFallbackPacket(p, packet)
}

func (t *Transport) queueFallbackPacket(p *session, packet wire.FallbackPacket) {
	dropped, start := p.fallback.queuePacket(packet, t.now())
	if dropped && packet.Type != 0 {
		t.counters.add(packetsDropped)
	}
	if start && !t.startBackground(func() { t.drainFallbackQueue(p) }) {
		p.fallback.dropQueue(t.now())
	}
}

// drainFallbackQueue writes what waits for one peer.
func (t *Transport) drainFallbackQueue(p *session) {
	for {
		packet, stream, ok := p.fallback.nextPacket()
		if !ok {
			return
		}
		if err := t.writeFallbackPacket(p, stream, packet); err != nil {
			again := fallbackRetryDelay
			if p.isForwarded(t.now()) {
				again = forwarderLifetime // packets do not wait for it
			}
			dropped := p.fallback.dropQueue(t.now().Add(again))
			if packet.Type != 0 {
				dropped++
			}
			t.counters.addN(packetsDropped, dropped)
			return
		}
		if packet.Type == 0 {
			continue
		}
		t.counters.add(packetsByFallback)
		if p.path.recordFallback(t.now()) {
			t.logger.Warn("udp to a member is blocked: its packets go by tcp",
				slog.String("node", string(p.peer.Load().Name)))
		}
	}
}

// writeFallbackPacket writes one packet over a stream that is open, or if that fails or
// none is, over one that it opens.
func (t *Transport) writeFallbackPacket(p *session, stream *fallbackConn, packet wire.FallbackPacket) error {
	for ; stream != nil; stream = p.fallback.replaceStream(stream) {
		if stream.writePacket(packet, t.now()) == nil {
			return nil
		}
		stream.NetConn().Close()
	}
	stream, err := t.dialFallback(p)
	if err != nil {
		return err
	}
	return stream.writePacket(packet, t.now())
}

// dialFallback opens a carrier to a peer and reads from it as long as it lives.
func (t *Transport) dialFallback(p *session) (*fallbackConn, error) {
	peer := p.peer.Load()
	if p.isCutOff.Load() {
		return nil, errNoKeys
	}
	if !t.dialledFallbacks.Take(peer.Name) {
		return nil, errTooManyFallbacks
	}
	ended := func() { t.dialledFallbacks.GiveBack(peer.Name) }
	stream, err := t.openFallback(p, peer, ended)
	if err != nil {
		ended()
	}
	return stream, err
}

var errTooManyFallbacks = errors.New("too many carriers are open")

// openFallback dials a peer for a carrier. When that ends, it calls ended.
func (t *Transport) openFallback(p *session, peer *guard.Peer, ended func()) (*fallbackConn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, fallbackTimeout)
	defer cancel()
	conn, _, _, err := t.dialMember(ctx, memberlist.Address{Name: string(peer.Name)}, wire.PurposeFallback)
	if err != nil {
		return nil, err
	}
	stream, err := newFallbackConn(conn)
	if err != nil {
		t.closeStream(conn)
		return nil, err
	}
	p.fallback.attach(stream)
	if !t.startBackground(func() {
		defer ended()
		defer t.closeStream(conn)
		t.readFallback(p, stream)
	}) {
		t.closeStream(conn)
		return nil, errors.New("shutting down")
	}
	return stream, nil
}

// serveFallback reads from a carrier that a peer opened. We may write to it too: a
// host that nobody can dial is reached so.
func (t *Transport) serveFallback(conn *tls.Conn, member *guard.Peer) error {
	p := t.sessions.get(member.Name)
	if p == nil {
		return errNoKeys
	}
	if !t.acceptedFallbacks.Take(member.Name) {
		return errTooManyFallbacks
	}
	defer t.acceptedFallbacks.GiveBack(member.Name)
	stream, err := newFallbackConn(conn)
	if err != nil {
		return err
	}
	p.fallback.attach(stream)
	t.readFallback(p, stream)
	return nil
}

// readFallback takes packets from a carrier until it ends, or its peer is no longer
// the node that proved itself: it is shut out, or another start of it has a session
// of its own.
func (t *Transport) readFallback(p *session, stream *fallbackConn) {
	defer stream.idleTimer.Stop()
	defer p.fallback.detach(stream)
	for {
		kind, body, err := wire.ReadFrame(stream, wire.FramePacket, wire.FrameAlive)
		if err != nil || p.isCutOff.Load() || t.sessions.get(p.peer.Load().Name) != p {
			return
		}
		if kind == wire.FramePacket {
			if err := t.handleFallbackPacket(p, body); err != nil {
				t.counters.add(dropForged)
				continue // and it does not keep the carrier alive
			}
		}
		stream.idleTimer.Reset(fallbackIdleTimeout)
		p.fallback.attach(stream)
		if kind == wire.FramePacket && p.fallback.isKeepaliveDue(t.now()) {
			t.queueFallbackPacket(p, wire.FallbackPacket{})
		}
	}
}

// handleFallbackPacket passes on what came by stream, under the rules for what comes by
// datagram.
func (t *Transport) handleFallbackPacket(p *session, body []byte) error {
	packet, err := wire.ParseFallbackPacket(body)
	if err != nil {
		return err
	}
	if packet.Type == wire.PacketPathChallenge || packet.Type == wire.PacketEcho {
		return guard.ErrMalformed // it asks about datagrams
	}
	t.recordReceived(p, packet.Type)
	return t.dispatchPacket(p.peer.Load(), packet.Type, packet.Payload)
}
