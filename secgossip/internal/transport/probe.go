package transport

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// An operator whose host is not reached wants to know what gets there. Nobody but another host
// can tell, so members try it for each other, when they are asked: at every address that the
// asker has signed as its own, and at no other. Protocol 6.

const (
	// probeEvery is how often a probe is repeated without a report, and the least time that an
	// answer takes: so one member has at most one answered in a second.
	probeEvery = time.Second

	// maxProbes is how many are answered at once, and how many endpoints are dialled for them at once.
	maxProbes = 4

	// probeTime is how long all these dials take together, at most. One dial takes half of that time at most, because a
	// member has at most twice as many endpoints as are dialled at once.
	probeTime = 6 * time.Second
)

// ProbedEndpoint is what a member got to one endpoint of ours.
type ProbedEndpoint struct {
	At      netip.AddrPort
	Short   bool // a short datagram arrived
	Full    bool // one of full length did
	Dialled wire.Dialled
}

// Probed is what a member says.
type Probed struct {
	From      netip.AddrPort // where our datagrams come from, as it sees them; invalid if none do
	Endpoints []ProbedEndpoint
	Ways      []wire.Way // to each node that it was asked about
}

// openProbes are those of ours that are not over. The zero value is ready.
type openProbes struct {
	mu  sync.Mutex
	all map[[8]byte]*probe
}

type probe struct {
	of       pki.Name
	result   Probed // guarded by openProbes.mu
	reported chan struct{}
	once     sync.Once
}

func (p *openProbes) add(token [8]byte, one *probe) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = make(map[[8]byte]*probe)
	}
	p.all[token] = one
}

// endProbe returns what has come until now. Nothing more is taken.
func (p *openProbes) endProbe(token [8]byte) Probed {
	p.mu.Lock()
	defer p.mu.Unlock()
	one := p.all[token]
	delete(p.all, token)
	return one.result
}

// updateProbe has f note what a member says about a probe of ours, if it was asked.
func (p *openProbes) updateProbe(token [8]byte, from *guard.Peer, f func(*probe)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one := p.all[token]; one != nil && one.of == from.Name {
		f(one)
	}
}

// errNoReport says that a member was asked, and has not answered.
var errNoReport = errors.New("it did not answer")

// Probe has a member try what gets from it to this node, and tell how it reaches the others. It
// takes as long as ctx, which needs a deadline, if the member does not answer.
func (t *Transport) Probe(ctx context.Context, member *guard.Peer, others []*guard.Peer) (Probed, error) {
	self := t.config.Roster.Get(t.config.Name)
	p := t.sessions.get(member.Name)
	if p == nil || self == nil {
		return Probed{}, errNoKeys
	}
	question := wire.Probe{}
	rand.Read(question.Token[:])
	for _, other := range others[:min(len(others), wire.MaxProbed)] {
		question.About = append(question.About, wire.OriginHint(other.Key()))
	}
	one := &probe{of: member.Name, reported: make(chan struct{})}
	for _, at := range self.Record.Endpoints {
		one.result.Endpoints = append(one.result.Endpoints, ProbedEndpoint{At: at})
	}
	t.probes.add(question.Token, one)
	payload := question.Append(nil)
	for first := true; ; first = false {
		_ = t.sendDatagram(p, wire.PacketProbe, payload) // it is repeated
		if p.path.isBlocked() || !first {
			t.carry(p, wire.PacketProbe, payload)
		}
		select {
		case <-one.reported:
			return t.probes.endProbe(question.Token), nil
		case <-ctx.Done():
			return t.probes.endProbe(question.Token), errNoReport
		case <-t.ctx.Done():
			return t.probes.endProbe(question.Token), net.ErrClosed
		case <-time.After(probeEvery):
		}
	}
}

// takeEcho notes that a datagram of a probe got here.
func (t *Transport) takeEcho(from *guard.Peer, payload []byte) error {
	echo, err := wire.ParseEcho(payload)
	if err != nil {
		return err
	}
	t.probes.updateProbe(echo.Token, from, func(one *probe) {
		if int(echo.Endpoint) < len(one.result.Endpoints) {
			at := &one.result.Endpoints[echo.Endpoint]
			at.Short, at.Full = at.Short || !echo.Full, at.Full || echo.Full
		}
	})
	return nil
}

// takeReport notes the rest, which ends the probe.
func (t *Transport) takeReport(from *guard.Peer, payload []byte) error {
	report, err := wire.ParseReport(payload)
	if err != nil {
		return err
	}
	t.probes.updateProbe(report.Token, from, func(one *probe) {
		one.once.Do(func() {
			one.result.From, one.result.Ways = report.From, report.Ways
			for i, outcome := range report.Dialled[:min(len(report.Dialled), len(one.result.Endpoints))] {
				one.result.Endpoints[i].Dialled = outcome
			}
			close(one.reported)
		})
	})
	return nil
}

// answerProbe tries the endpoints of a member that asks for it, unless that was just done.
func (t *Transport) answerProbe(from *guard.Peer, payload []byte) error {
	question, err := wire.ParseProbe(payload)
	if err != nil {
		return err
	}
	if !t.probed.Take(from.Name) {
		return nil
	}
	if !t.startBackground(func() {
		defer t.probed.GiveBack(from.Name)
		begun := t.now()
		t.tryBack(from, question)
		t.pauseOrStop(probeEvery - t.now().Sub(begun))
	}) {
		t.probed.GiveBack(from.Name)
	}
	return nil
}

// tryBack sends echoes to each endpoint of a member, dials it, and reports.
func (t *Transport) tryBack(from *guard.Peer, question wire.Probe) {
	p := t.sessions.get(from.Name)
	if p == nil || p.out.Load() {
		return
	}
	report := wire.Report{Token: question.Token, Dialled: make([]wire.Dialled, len(from.Record.Endpoints))}
	if source := p.source.Load(); source != nil {
		report.From = *source
	}
	ctx, cancel := context.WithTimeout(t.ctx, probeTime)
	defer cancel()
	var dials sync.WaitGroup
	for i, at := range from.Record.Endpoints {
		if !t.sessions.meansAnother(at) {
			continue
		}
		if sender := p.sending.Load(); sender != nil && t.sessions.reaches(at) {
			for range 2 { // one of them may get lost
				for _, full := range []bool{false, true} {
					echo := wire.Echo{Token: question.Token, Endpoint: uint8(i), Full: full}
					_ = t.sealAndWrite(sender, at, wire.PacketEcho, echo.Append(nil)) // that it cannot be sent is an answer too
				}
			}
		}
		dials.Go(func() { report.Dialled[i] = t.dialBackInTurn(ctx, from.Name, at) })
	}
	dials.Wait()
	for _, hint := range question.About {
		report.Ways = append(report.Ways, t.wayTo(hint))
	}
	payload := report.Append(nil)
	_ = t.Send(from, wire.PacketReport, payload) // it asks again
	if p.carrier.isOpen() {
		t.carry(p, wire.PacketReport, payload)
	}
}

// dialBackInTurn is dialBack as soon as fewer than maxProbes endpoints are being dialled.
func (t *Transport) dialBackInTurn(ctx context.Context, name pki.Name, at netip.AddrPort) wire.Dialled {
	select {
	case t.dialsBack <- struct{}{}:
		defer func() { <-t.dialsBack }()
	case <-ctx.Done():
		return wire.NotDialled
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime/2)
	defer cancel()
	return t.dialBack(ctx, name, at)
}

// dialBack opens a stream to one endpoint of a member, and says what came of it.
func (t *Transport) dialBack(ctx context.Context, name pki.Name, at netip.AddrPort) wire.Dialled {
	conn, _, _, err := t.dialEndpoint(ctx, at, name, wire.PurposeEpoch)
	var late net.Error
	switch {
	case err == nil:
		t.hangUp(conn)
		return wire.DialledWell
	case errors.Is(err, syscall.ECONNREFUSED):
		return wire.DialRefused
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EAFNOSUPPORT):
		return wire.NotDialled
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &late) && late.Timeout(), errors.Is(err, syscall.EHOSTUNREACH):
		return wire.DialSilent
	}
	return wire.DialStranger
}

// wayTo is how this node reaches another, by the hint of its key.
func (t *Transport) wayTo(hint [8]byte) wire.Way {
	all := t.sessions.all()
	i := slices.IndexFunc(all, func(p *session) bool { return wire.OriginHint(p.party.Key) == hint })
	if i < 0 {
		return wire.WayUnknown
	}
	return all[i].path.way()
}
