package health

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/problems"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// portCheck is what a node knows about whether others reach its port. If it is closed, the node is a
// member all the same, by the streams that it opens itself, but others cannot get from it what
// they need. Datagrams of others come all the time. Streams may not, so when none has come for
// long, it asks members to open one.
type portCheck struct {
	mu         sync.Mutex
	lastCheck  time.Time // when it last looked
	peersSince time.Time // since when others are alive, without a gap; zero: nobody is
	calls      int       // members asked to open a stream since one last came
	lastCall   time.Time // when the last was
}

const (
	// maxStreamSilence is how long no member may have opened a stream before some are asked.
	maxStreamSilence = 10 * time.Minute
	// minCalls is how many are asked before it counts that none comes.
	minCalls = 3
	// callTimeout is how long one has: to dial takes it 5 s at most.
	callTimeout = 10 * time.Second
)

// testPort asks one of the live members to open a stream if it is time to.
func (p *portCheck) testPort(peers []*guard.Peer, transport Transport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, stream := time.Now(), transport.Standing().Stream
	if len(peers) == 0 || now.Sub(p.lastCheck) > 3*checkInterval { // alone, or this host was asleep
		p.peersSince, p.calls = time.Time{}, 0
	} else if p.peersSince.IsZero() {
		p.peersSince = now
	}
	p.lastCheck = now
	switch {
	case p.peersSince.IsZero():
	case stream.After(p.lastCall) && now.Sub(stream) < maxStreamSilence:
		p.calls = 0
	case now.Sub(p.peersSince) < checkInterval, p.calls >= minCalls && now.Sub(p.lastCall) < time.Minute:
	default:
		if transport.CallBack(peers[rand.IntN(len(peers))]) {
			p.calls++
			p.lastCall = now
		}
	}
}

// isBehindRouter reports whether a router is between this host and others: they have public addresses, and this
// host tells a private one. Then no stream of theirs can get here, and packets get here by those that this host has sent.
func (m *Monitor) isBehindRouter() bool {
	return m.config.Self.Endpoint().Addr().IsPrivate() && slices.ContainsFunc(m.config.Members.Peers(), func(p *guard.Peer) bool {
		at := m.config.Transport.Seen(p).Endpoint.Addr()
		return at.IsGlobalUnicast() && !at.IsPrivate()
	})
}

// networkProblems says that nothing from the others comes in, or nothing from here gets out.
func (m *Monitor) networkProblems() []problem {
	m.port.mu.Lock()
	company, calls, called := m.port.peersSince, m.port.calls, m.port.lastCall
	m.port.mu.Unlock()
	if company.IsZero() {
		return nil
	}
	var all []problem
	transport, at := m.config.Transport, m.config.Self.Endpoint()
	standing := transport.Standing()
	open := fmt.Sprintf("open port %d, TCP and UDP, in the firewall of this host; behind port mapping, forward both and name the public address by --advertise", transport.Port())
	if calls >= minCalls && time.Since(called) >= callTimeout && standing.Stream.Before(called) && !m.isBehindRouter() {
		all = append(all, problem{key: "tcp", summary: fmt.Sprintf("no member can open a TCP connection to this host at %s", at), cause: "a firewall, or port mapping that does not lead here", next: open, severity: problems.Warning, isShared: true})
	}
	// Only members that use our epoch understand us, and are understood.
	heard, blocked, epoch := false, true, m.config.Epoch()
	for _, p := range m.config.Members.Peers() {
		if seen := transport.Seen(p); seen.Epoch == epoch {
			heard = true
			if seen.Way != wire.WayTCP { // where nothing gets, there is nobody
				blocked = false
				break // as nearly always the first one
			}
		}
	}
	if !heard {
		return all
	}
	// By then a member that sends nothing would have failed.
	patience := m.config.Suspicion(m.config.Members.Count()) + 2*checkInterval
	if time.Since(company) >= patience && time.Since(standing.Datagram) >= patience {
		all = append(all, problem{key: "udp", summary: fmt.Sprintf("no UDP packet of the other members reaches this host at %s", at), cause: "a firewall, or port mapping that forwards TCP alone", next: open, severity: problems.Warning, isShared: true})
	}
	if blocked {
		p := problem{
			key: "udp out", severity: problems.Warning, isShared: true,
			summary: "no UDP packet of this host reaches another member: all goes by TCP, which is slower",
			cause:   "a firewall drops UDP, or a link on the way takes no packets of 1,244 bytes",
			next:    fmt.Sprintf("let UDP through the firewalls between this host and the others, from and to port %d", transport.Port()),
		}
		if own := m.config.Roster.Get(m.config.Name); own != nil && !shareFamily(own, m.config.Members.Peers()) {
			p.cause = "this host and the others have no family of addresses in common, IPv4 or IPv6"
			p.next = fmt.Sprintf("have the hosts that have both listen at both: `bind: \"[::]:%d\"` in their settings", transport.Port())
		}
		all = append(all, p)
	}
	return all
}

// shareFamily reports whether a node has an address of a family of which any of the others has one too.
func shareFamily(own *guard.Peer, others []*guard.Peer) bool {
	families := make(map[bool]bool)
	for _, at := range own.Record.Endpoints {
		families[at.Addr().Is4()] = true
	}
	return slices.ContainsFunc(others, func(other *guard.Peer) bool {
		return slices.ContainsFunc(other.Record.Endpoints, func(at netip.AddrPort) bool { return families[at.Addr().Is4()] })
	})
}
