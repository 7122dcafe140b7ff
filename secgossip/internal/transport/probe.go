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
	// probeInterval is how often a probe is repeated without a report, and the least time that an
	// answer takes: so one member has at most one answered in a second.
	probeInterval = time.Second

	// maxProbes is how many are answered at once, and how many endpoints are dialled for them at once.
	maxProbes = 4

	// probeTimeout is how long all these dials take together, at most. One dial takes half of that time at most, because a
	// member has at most twice as many endpoints as are dialled at once.
	probeTimeout = 6 * time.Second
)

// ProbedEndpoint is what a member got to one endpoint of ours.
type ProbedEndpoint struct {
	At           netip.AddrPort
	HasShortEcho bool // a short datagram arrived
	HasFullEcho  bool // one of full length did
	DialResult   wire.DialResult
}

// ProbeResult is what a member says.
type ProbeResult struct {
	From      netip.AddrPort // where our datagrams come from, as it sees them; invalid if none do
	Endpoints []ProbedEndpoint
	Routes    []wire.Route // to each node that it was asked about
}

// openProbes are those of ours that are not over. The zero value is ready.
type openProbes struct {
	mu      sync.Mutex
	byToken map[[8]byte]*probe
}

type probe struct {
	member pki.Name
	result ProbeResult // guarded by openProbes.mu
	done   chan struct{}
	once   sync.Once
}

func (p *openProbes) add(token [8]byte, pending *probe) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byToken == nil {
		p.byToken = make(map[[8]byte]*probe)
	}
	p.byToken[token] = pending
}

// endProbe returns what has come until now. Nothing more is taken.
func (p *openProbes) endProbe(token [8]byte) ProbeResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	pending := p.byToken[token]
	delete(p.byToken, token)
	return pending.result
}

// updateProbe has f note what a member says about a probe of ours, if it was asked.
func (p *openProbes) updateProbe(token [8]byte, from *guard.Peer, f func(*probe)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pending := p.byToken[token]; pending != nil && pending.member == from.Name {
		f(pending)
	}
}

// errNoReport says that a member was asked, and has not answered.
var errNoReport = errors.New("it did not answer")

// Probe has a member try what gets from it to this node, and tell how it reaches the others. It
// takes as long as ctx, which needs a deadline, if the member does not answer.
func (t *Transport) Probe(ctx context.Context, member *guard.Peer, others []*guard.Peer) (ProbeResult, error) {
	self := t.config.Roster.Get(t.config.Name)
	p := t.sessions.get(member.Name)
	if p == nil || self == nil {
		return ProbeResult{}, errNoKeys
	}
	question := wire.Probe{}
	rand.Read(question.Token[:])
	for _, other := range others[:min(len(others), wire.MaxProbeSubjects)] {
		question.Subjects = append(question.Subjects, wire.OriginHint(other.Key()))
	}
	pending := &probe{member: member.Name, done: make(chan struct{})}
	for _, at := range self.Record.Endpoints {
		pending.result.Endpoints = append(pending.result.Endpoints, ProbedEndpoint{At: at})
	}
	t.probes.add(question.Token, pending)
	payload := question.Append(nil)
	for first := true; ; first = false {
		_ = t.sendDatagram(p, wire.PacketProbe, payload) // it is repeated
		if p.path.isBlocked() || !first {
			t.sendByFallback(p, wire.PacketProbe, payload)
		}
		select {
		case <-pending.done:
			return t.probes.endProbe(question.Token), nil
		case <-ctx.Done():
			return t.probes.endProbe(question.Token), errNoReport
		case <-t.ctx.Done():
			return t.probes.endProbe(question.Token), net.ErrClosed
		case <-time.After(probeInterval):
		}
	}
}

// handleEcho notes that a datagram of a probe got here.
func (t *Transport) handleEcho(from *guard.Peer, payload []byte) error {
	echo, err := wire.ParseEcho(payload)
	if err != nil {
		return err
	}
	t.probes.updateProbe(echo.Token, from, func(pending *probe) {
		if int(echo.Endpoint) < len(pending.result.Endpoints) {
			at := &pending.result.Endpoints[echo.Endpoint]
			at.HasShortEcho, at.HasFullEcho = at.HasShortEcho || !echo.IsFullSize, at.HasFullEcho || echo.IsFullSize
		}
	})
	return nil
}

// handleReport notes the rest, which ends the probe.
func (t *Transport) handleReport(from *guard.Peer, payload []byte) error {
	report, err := wire.ParseReport(payload)
	if err != nil {
		return err
	}
	t.probes.updateProbe(report.Token, from, func(pending *probe) {
		pending.once.Do(func() {
			pending.result.From, pending.result.Routes = report.From, report.Routes
			for i, outcome := range report.DialResults[:min(len(report.DialResults), len(pending.result.Endpoints))] {
				pending.result.Endpoints[i].DialResult = outcome
			}
			close(pending.done)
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
	if !t.probeSlots.Take(from.Name) {
		return nil
	}
	if !t.startBackground(func() {
		defer t.probeSlots.GiveBack(from.Name)
		begun := t.now()
		t.testEndpoints(from, question)
		t.sleep(probeInterval - t.now().Sub(begun))
	}) {
		t.probeSlots.GiveBack(from.Name)
	}
	return nil
}

// testEndpoints sends echoes to each endpoint of a member, dials it, and reports.
func (t *Transport) testEndpoints(from *guard.Peer, question wire.Probe) {
	p := t.sessions.get(from.Name)
	if p == nil || p.isCutOff.Load() {
		return
	}
	report := wire.Report{Token: question.Token, DialResults: make([]wire.DialResult, len(from.Record.Endpoints))}
	if source := p.source.Load(); source != nil {
		report.From = *source
	}
	ctx, cancel := context.WithTimeout(t.ctx, probeTimeout)
	defer cancel()
	var dials sync.WaitGroup
	for i, at := range from.Record.Endpoints {
		if !t.sessions.isRemote(at) {
			continue
		}
		if sender := p.primarySender.Load(); sender != nil && t.sessions.canSendTo(at) {
			for range 2 { // one of them may get lost
				for _, full := range []bool{false, true} {
					echo := wire.Echo{Token: question.Token, Endpoint: uint8(i), IsFullSize: full}
					_ = t.sealAndWrite(sender, at, wire.PacketEcho, echo.Append(nil)) // that it cannot be sent is an answer too
				}
			}
		}
		dials.Go(func() { report.DialResults[i] = t.dialBackLimited(ctx, from.Name, at) })
	}
	dials.Wait()
	for _, hint := range question.Subjects {
		report.Routes = append(report.Routes, t.routeTo(hint))
	}
	payload := report.Append(nil)
	_ = t.Send(from, wire.PacketReport, payload) // it asks again
	if p.fallback.isOpen() {
		t.sendByFallback(p, wire.PacketReport, payload)
	}
}

// dialBackLimited is dialBack as soon as fewer than maxProbes endpoints are being dialled.
func (t *Transport) dialBackLimited(ctx context.Context, name pki.Name, at netip.AddrPort) wire.DialResult {
	select {
	case t.dialBackSlots <- struct{}{}:
		defer func() { <-t.dialBackSlots }()
	case <-ctx.Done():
		return wire.NotDialled
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout/2)
	defer cancel()
	return t.dialBack(ctx, name, at)
}

// dialBack opens a stream to one endpoint of a member, and says what came of it.
func (t *Transport) dialBack(ctx context.Context, name pki.Name, at netip.AddrPort) wire.DialResult {
	conn, _, _, err := t.dialEndpoint(ctx, at, name, wire.PurposeEpoch)
	var late net.Error
	switch {
	case err == nil:
		t.closeStream(conn)
		return wire.DialSucceeded
	case errors.Is(err, syscall.ECONNREFUSED):
		return wire.DialRefused
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EAFNOSUPPORT):
		return wire.NotDialled
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &late) && late.Timeout(), errors.Is(err, syscall.EHOSTUNREACH):
		return wire.DialTimedOut
	}
	return wire.DialWrongPeer
}

// routeTo is how this node reaches another, by the hint of its key.
func (t *Transport) routeTo(hint [8]byte) wire.Route {
	all := t.sessions.all()
	i := slices.IndexFunc(all, func(p *session) bool { return wire.OriginHint(p.party.Key) == hint })
	if i < 0 {
		return wire.RouteUnknown
	}
	return all[i].path.route()
}
