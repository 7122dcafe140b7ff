package health

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// portCheck tests whether other members can reach this node's TCP port. A node with a closed port stays a
// member through its outgoing streams, but other members cannot fetch data from it. Incoming streams are
// rare, so after a long silence the node asks members to open a stream.
type portCheck struct {
	mu         sync.Mutex
	lastCheck  time.Time // time of the last testPort call
	peersSince time.Time // since when peers have been alive without a gap; zero if there are none
	calls      int       // callback requests since the last incoming stream
	lastCall   time.Time // time of the last callback request
}

const (
	// maxStreamSilence is the time without an incoming stream after which the node requests callbacks.
	maxStreamSilence = 10 * time.Minute
	// minUnansweredCallbacks is the number of unanswered callback requests after which the port counts as closed.
	minUnansweredCallbacks = 3
	// callTimeout is how long the node waits for a callback. The member's dial takes at most 5 s.
	callTimeout = 10 * time.Second
)

// testPort asks a random live member to open a stream to this node, if a request is due.
func (p *portCheck) testPort(peers []*guard.Peer, transport Transport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, stream := time.Now(), transport.Acceptance().LastStream
	if len(peers) == 0 || now.Sub(p.lastCheck) > 3*checkInterval { // no peers, or this host was suspended
		p.peersSince, p.calls = time.Time{}, 0
	} else if p.peersSince.IsZero() {
		p.peersSince = now
	}
	p.lastCheck = now
	switch {
	case p.peersSince.IsZero():
	case !stream.Before(p.lastCall) && now.Sub(stream) < maxStreamSilence:
		p.calls = 0
	case now.Sub(p.peersSince) < checkInterval, p.calls >= minUnansweredCallbacks && now.Sub(p.lastCall) < time.Minute:
	default:
		if transport.RequestCallback(peers[rand.IntN(len(peers))]) {
			p.calls++
			p.lastCall = now
		}
	}
}

// isBehindNAT reports whether this host advertises a private address while some member has a public
// address. Such a host is behind NAT, so it receives no streams, and receives packets only in reply to its
// own packets.
func (m *Monitor) isBehindNAT() bool {
	return m.config.LocalNode.Endpoint().Addr().IsPrivate() &&
		slices.ContainsFunc(m.config.Members.Peers(), func(p *guard.Peer) bool {
			addr := m.config.Transport.PeerStatus(p).Endpoint.Addr()
			return addr.IsGlobalUnicast() && !addr.IsPrivate()
		})
}

// networkProblems returns problems for blocked incoming TCP, incoming UDP and outgoing UDP.
func (m *Monitor) networkProblems() []problem.Problem {
	m.port.mu.Lock()
	peersSince, calls, called := m.port.peersSince, m.port.calls, m.port.lastCall
	m.port.mu.Unlock()
	if peersSince.IsZero() {
		return nil
	}
	var all []problem.Problem
	transport, endpoint := m.config.Transport, m.config.LocalNode.Endpoint()
	acceptance := transport.Acceptance()
	if calls >= minUnansweredCallbacks && time.Since(called) >= callTimeout &&
		acceptance.LastStream.Before(called) && !m.isBehindNAT() {
		all = append(all, problem.TCPBlocked.New(endpoint, transport.Port()))
	}
	// Only members with the same epoch can exchange packets with this node.
	hasSameEpoch, isBlocked, epoch := false, true, m.config.Epochs.PrimaryEpoch()
	for _, p := range m.config.Members.Peers() {
		if seen := transport.PeerStatus(p); seen.Epoch == epoch {
			hasSameEpoch = true
			if seen.Route != wire.RouteTCP { // only a working TCP fallback proves that UDP is blocked
				isBlocked = false
				break // usually at the first peer
			}
		}
	}
	if !hasSameEpoch {
		return all
	}
	// After this time, memberlist would have declared a silent member failed.
	failureTime := m.config.Members.SuspicionTimeout() + 2*checkInterval
	if time.Since(peersSince) >= failureTime && time.Since(acceptance.LastDatagram) >= failureTime {
		all = append(all, problem.UDPBlocked.New(endpoint, transport.Port()))
	}
	if isBlocked {
		found := problem.UDPOutBlocked
		if own := m.config.Roster.Get(m.config.Name); own != nil &&
			!hasCommonAddressFamily(own, m.config.Members.Peers()) {
			found = problem.NoCommonAddressFamily
		}
		all = append(all, found.New(transport.Port()))
	}
	return all
}

// hasCommonAddressFamily reports whether own has an address family, IPv4 or IPv6, in common with any of
// the other nodes.
func hasCommonAddressFamily(own *guard.Peer, others []*guard.Peer) bool {
	families := make(map[bool]bool)
	for _, endpoint := range own.Record.Endpoints {
		families[endpoint.Addr().Is4()] = true
	}
	return slices.ContainsFunc(others, func(other *guard.Peer) bool {
		return slices.ContainsFunc(other.Record.Endpoints, func(endpoint netip.AddrPort) bool {
			return families[endpoint.Addr().Is4()]
		})
	})
}
