package secgossip

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// maxProbed is how many members are asked at once whether they reach this node.
const maxProbed = 12

// probeTimeout is how long they have to answer.
const probeTimeout = 8 * time.Second

// Probe is what a member says about its way to this node, and to others.
type Probe struct {
	Node string
	Err  error // why there is nothing else; ErrTooOld if the member does not know the question

	From      netip.AddrPort // where this node's datagrams come from; invalid if none arrive
	Endpoints []ProbedEndpoint
	Ways      map[string]string // by name: "udp", "stream" where UDP is blocked, "none"; the others are not known
}

// ProbedEndpoint is what gets from a member to an address of this node.
type ProbedEndpoint struct {
	At          netip.AddrPort
	Short, Full bool   // a short datagram, and one of full length
	Stream      string // "yes", "refused", "silent", "stranger" if somebody else answers there, or "" if it was not tried
}

// ErrTooOld says that a member runs a version that does not understand a question.
var ErrTooOld = errors.New("it runs an older version")

// Probes asks live members, all of them or 12 by chance, to try whether they reach this node at
// each of its endpoints. The first answer is this node's own, and has its ways alone.
func (n *Node) Probes(ctx context.Context) []Probe {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	peers := n.members.Random(maxProbed)
	slices.SortFunc(peers, func(a, b *guard.Peer) int { return cmp.Compare(a.Name, b.Name) })
	all := make([]Probe, 1+len(peers))
	var asking sync.WaitGroup
	for i, p := range peers {
		asking.Go(func() { all[i+1] = n.probeMember(ctx, p, peers) })
	}
	asking.Wait()
	all[0] = Probe{Node: n.Name(), Ways: make(map[string]string)}
	for _, p := range peers {
		all[0].setWay(p, n.transport.PeerStatus(p).Route)
	}
	return all
}

func (n *Node) probeMember(ctx context.Context, member *guard.Peer, peers []*guard.Peer) Probe {
	answer := Probe{Node: string(member.Name)}
	if !member.Record.Version().Understands(wire.Probing) {
		answer.Err = ErrTooOld
		return answer
	}
	about := []*guard.Peer{n.roster.Get(n.config.Identity.Name)}
	for _, p := range peers {
		if p.Name != member.Name {
			about = append(about, p)
		}
	}
	probed, err := n.transport.Probe(ctx, member, about)
	answer.Err, answer.From, answer.Ways = err, probed.From, make(map[string]string)
	for _, at := range probed.Endpoints {
		answer.Endpoints = append(answer.Endpoints, probedEndpoint(at))
	}
	for i, way := range probed.Routes[:min(len(probed.Routes), len(about))] {
		answer.setWay(about[i], way)
	}
	return answer
}

func (p *Probe) setWay(to *guard.Peer, way wire.Route) {
	// Reports are about direct ways: packets that others forward have none.
	if text := []string{wire.RouteUDP: "udp", wire.RouteTCP: "stream", wire.RouteNone: "none", wire.RouteForwarded: "none"}[way]; text != "" {
		p.Ways[string(to.Name)] = text
	}
}

func probedEndpoint(at transport.ProbedEndpoint) ProbedEndpoint {
	return ProbedEndpoint{At: at.At, Short: at.HasShortEcho, Full: at.HasFullEcho, Stream: []string{
		wire.DialSucceeded: "yes", wire.DialRefused: "refused", wire.DialTimedOut: "silent", wire.DialWrongPeer: "stranger",
	}[at.DialResult]}
}
