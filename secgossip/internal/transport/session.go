package transport

import (
	"cmp"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// session is one start of one peer: the keys with it, and the ways to it.
type session struct {
	peer               atomic.Pointer[guard.Peer]
	epoch              atomic.Uint64                  // the epoch it last sealed with
	primarySender      atomic.Pointer[seal.Sender]    // in the primary epoch; nil: none yet
	source             atomic.Pointer[netip.AddrPort] // where its last authenticated datagram came from
	endpoint           atomic.Pointer[netip.AddrPort] // where it was last reached, or came from when that changed
	reportedState      atomic.Pointer[timedState]     // how far it said it is, and when last; nil: not yet
	clock              atomic.Pointer[clockReading]   // its clock; nil: not read yet
	reassignedEndpoint atomic.Pointer[netip.AddrPort] // where somebody answered, and not as this peer; nil: nowhere
	lastPacket         atomic.Int64                   // when its last packet came, in nanoseconds since Transport.begun; 0: none did
	path               path
	isTracked          atomic.Bool   // path is in Transport.used
	dialOffset         atomic.Uint32 // which endpoint is dialled second, see endpointsInTurn
	fallback           fallback
	port               portState

	forwarder       atomic.Pointer[forwarder] // who has forwarded a packet of it last; nil: nobody
	lastForwardAck  atomic.Int64              // when it was last told that its forwarded packets arrive, as last; 0: never
	lastDialFailure atomic.Int64              // when the latest stream to it could not be opened, as last; 0: it was

	// isCutOff says that the peer's credential does not hold any more, or that another
	// start of it has a session: nothing goes to it, nothing is taken from it. Its
	// keys and windows stay as they are until they are dropped.
	isCutOff atomic.Bool

	// Under sessions.mu.
	party        seal.Party
	sharedSecret []byte // X25519 with the peer
	senders      map[uint64]*seal.Sender
}

// recordDatagram notes an authenticated datagram. When the peer's datagrams come from
// somewhere else than before, it has moved and is followed: a recorded one cannot
// mislead us, because it does not open again.
func (p *session) recordDatagram(from netip.AddrPort, epoch uint64) {
	at := netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
	if source := p.source.Load(); source == nil || *source != at {
		p.source.Store(&at)
		p.moveEndpoint(at)
	}
	p.epoch.Store(epoch)
}

// moveEndpoint notes that the peer is at an endpoint. Whether datagrams get there is not known yet.
func (p *session) moveEndpoint(at netip.AddrPort) {
	if seen := p.endpoint.Swap(&at); seen == nil || *seen != at {
		p.path.resetPath()
	}
}

// timedState is what a peer said about itself, and when.
type timedState struct {
	State
	at time.Time
}

// recordState notes how far the peer says that it is; of two words, which may come in any
// order, the one that is further. It may be the only word of the epoch that it seals
// with: what is carried is sealed by TLS.
func (p *session) recordState(state State) {
	for {
		before := p.reportedState.Load()
		now := &timedState{state, time.Now()}
		if before != nil && before.isNewerThan(state) {
			now.State = before.State
		}
		if p.reportedState.CompareAndSwap(before, now) {
			break
		}
	}
	if state.Primary > p.epoch.Load() {
		p.epoch.Store(state.Primary)
	}
}

// isNewerThan reports whether a node says s later than before: epochs only rise.
func (s State) isNewerThan(before State) bool {
	return cmp.Or(cmp.Compare(s.Primary, before.Primary), cmp.Compare(s.Highest, before.Highest), cmp.Compare(s.Lowest, before.Lowest), cmp.Compare(s.SealedCount, before.SealedCount)) > 0
}

// updateRecord takes a newer record of the peer. When it names other endpoints than
// the one before, the peer has moved, and where it was seen says nothing.
func (p *session) updateRecord(peer *guard.Peer) {
	before := p.peer.Swap(peer)
	if !slices.Equal(before.Record.Endpoints, peer.Record.Endpoints) {
		p.source.Store(nil)
		p.endpoint.Store(nil)
		p.path.resetPath()
		p.fallback.closeStreams()
	}
}

// wipeKeys forgets the keys.
func (p *session) wipeKeys() {
	p.primarySender.Store(nil)
	clear(p.sharedSecret)
}

// isCopy reports whether the keys are those of another start of the node than its record:
// a copy of it has run, see starts.
func (p *session) isCopy() bool { return p.party.Boot != p.peer.Load().Record.Boot }

// endpointsOf lists where a peer may be: where it was last, where its datagrams
// come from, then what its record says.
func (s *sessions) endpointsOf(p *session) []netip.AddrPort {
	record := p.peer.Load().Record
	all := make([]netip.AddrPort, 0, 2+len(record.Endpoints))
	for _, at := range []*netip.AddrPort{p.endpoint.Load(), p.source.Load()} {
		if at != nil && !p.isCopy() && !slices.Contains(all, *at) {
			all = append(all, *at)
		}
	}
	for _, at := range record.Endpoints {
		if s.isRemote(at) && !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}

// udpEndpoints lists those of them that datagrams of ours can get to.
func (s *sessions) udpEndpoints(p *session) []netip.AddrPort {
	return slices.DeleteFunc(s.endpointsOf(p), func(at netip.AddrPort) bool { return !s.canSendTo(at) })
}

// udpEndpoint is the first of those: where datagrams go. It is false if there is none.
func (s *sessions) udpEndpoint(p *session) (netip.AddrPort, bool) {
	if seen := p.endpoint.Load(); seen != nil && !p.isCopy() && s.canSendTo(*seen) {
		return *seen, true // as nearly always, and without allocation
	}
	if all := s.udpEndpoints(p); len(all) > 0 {
		return all[0], true
	}
	return netip.AddrPort{}, false
}

// canSendTo reports whether a socket of ours can send to an endpoint: it is of one
// family or of both.
func (s *sessions) canSendTo(at netip.AddrPort) bool {
	bound := s.config.Bind.Addr()
	if bound.Is6() && bound.IsUnspecified() {
		return true
	}
	return bound.Is4() == at.Addr().Is4()
}

// isRemote reports whether an endpoint in somebody's record leads to them. One of our
// own leads to us, even if another host has the same on a network of its own; and so does a
// loopback address, unless all of us are on this host.
func (s *sessions) isRemote(at netip.AddrPort) bool {
	self := s.config.Roster.Get(s.config.Name)
	if self == nil {
		return !at.Addr().IsLoopback()
	}
	if slices.Contains(self.Record.Endpoints, at) {
		return false
	}
	return !at.Addr().IsLoopback() || self.Record.Endpoints[0].Addr().IsLoopback() // a record has none of them or no others
}

// recordDialSuccess notes where a peer was dialled. An endpoint that datagrams have proved counts more.
func (s *sessions) recordDialSuccess(peer *guard.Peer, at netip.AddrPort) {
	if p := s.get(peer.Name); p != nil && (p.endpoint.Load() == nil || !p.path.isWorking()) {
		p.moveEndpoint(at)
	}
}

// endpoints lists where a peer may be dialled.
func (s *sessions) endpoints(peer *guard.Peer) []netip.AddrPort {
	if p := s.get(peer.Name); p != nil {
		return s.endpointsOf(p)
	}
	return slices.DeleteFunc(slices.Clone(peer.Record.Endpoints), func(at netip.AddrPort) bool { return !s.isRemote(at) })
}

// dialOrder lists them for a dial, which may have no time for all. The first is where the
// peer is most likely. The others begin with those that the last dial in vain had no time for.
func (s *sessions) dialOrder(peer *guard.Peer) []netip.AddrPort {
	all := s.endpoints(peer)
	p := s.get(peer.Name)
	if p == nil || len(all) < 2 {
		return all
	}
	next := 1 + int(p.dialOffset.Load())%(len(all)-1)
	return slices.Concat(all[:1], all[next:], all[1:next])
}

// rotateDialOrder notes that a dial to a peer ended when it had tried so many of its endpoints.
func (s *sessions) rotateDialOrder(name pki.Name, tried int) {
	if p := s.get(name); p != nil {
		p.dialOffset.Add(uint32(tried - 1))
	}
}
