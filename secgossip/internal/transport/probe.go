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

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A reachability probe shows an operator which traffic reaches this host. Only another host can test that, so
// this node asks a member to send datagrams and to dial. The member uses only the endpoints in this node's
// signed record. Protocol 6.

const (
	// probeInterval is the time between two repetitions of an unanswered probe. A node also answers at most
	// one probe of each member in that time.
	probeInterval = time.Second

	// maxProbes limits both the probes that are answered at once and the endpoints that are dialled for them
	// at once.
	maxProbes = 4

	// probeTimeout limits the total time of the dials for one probe. One dial takes at most half of that
	// time, because a member has at most 2*maxProbes endpoints.
	probeTimeout = 6 * time.Second
)

// ProbedEndpoint is the result of a reachability probe for one endpoint of this node.
type ProbedEndpoint struct {
	At           netip.AddrPort
	HasShortEcho bool // a short datagram arrived
	HasFullEcho  bool // a full-size datagram arrived
	DialResult   wire.DialResult
}

// ProbeResult is the result of a reachability probe by one member.
type ProbeResult struct {
	From      netip.AddrPort // source address of this node's datagrams at the member; invalid if none arrived
	Endpoints []ProbedEndpoint
	Routes    []wire.Route // the member's route to each of the other nodes
}

// openProbes holds the running probes of this node. The zero value is ready to use.
type openProbes struct {
	mu      sync.Mutex
	byToken map[[8]byte]*probe
}

type probe struct {
	member pki.Name
	result ProbeResult // guarded by openProbes.mu
	doneCh chan struct{}
	once   sync.Once
}

func (p *openProbes) addProbe(token [8]byte, pending *probe) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byToken == nil {
		p.byToken = make(map[[8]byte]*probe)
	}
	p.byToken[token] = pending
}

// endProbe removes a probe and returns the results that have arrived so far.
func (p *openProbes) endProbe(token [8]byte) ProbeResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	pending := p.byToken[token]
	delete(p.byToken, token)
	return pending.result
}

// updateProbe calls f with the probe that has this token, if that probe was sent to the member from.
func (p *openProbes) updateProbe(token [8]byte, from *guard.Peer, f func(*probe)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pending := p.byToken[token]; pending != nil && pending.member == from.Name {
		f(pending)
	}
}

// errNoReport is returned if a member does not answer a probe.
var errNoReport = errors.New("it did not answer")

// Probe asks a member to test each endpoint of this node, and to report its routes to the nodes in others. If
// the member does not answer, Probe waits until ctx ends, so ctx needs a deadline.
func (t *Transport) Probe(ctx context.Context, member *guard.Peer, others []*guard.Peer) (ProbeResult, error) {
	self := t.config.Roster.Get(t.config.Name)
	p := t.sessions.getByKey(member)
	if p == nil || self == nil {
		return ProbeResult{}, errNoKeys
	}
	question := wire.Probe{}
	rand.Read(question.Token[:])
	for _, other := range others[:min(len(others), wire.MaxProbeSubjects)] {
		question.Subjects = append(question.Subjects, wire.OriginHint(other.Key()))
	}
	pending := &probe{member: member.Name, doneCh: make(chan struct{})}
	for _, endpoint := range self.Record.Endpoints {
		pending.result.Endpoints = append(pending.result.Endpoints, ProbedEndpoint{At: endpoint})
	}
	t.probes.addProbe(question.Token, pending)
	payload := question.Append(nil)
	for first := true; ; first = false {
		_ = t.sendDatagram(p, wire.PacketProbe, payload) // the loop sends the probe again
		if p.path.isBlocked() || !first {
			t.sendByFallback(p, wire.PacketProbe, payload)
		}
		select {
		case <-pending.doneCh:
			return t.probes.endProbe(question.Token), nil
		case <-ctx.Done():
			return t.probes.endProbe(question.Token), errNoReport
		case <-t.ctx.Done():
			return t.probes.endProbe(question.Token), net.ErrClosed
		case <-time.After(probeInterval):
		}
	}
}

// handleEcho records that a test datagram of a probe has arrived.
func (t *Transport) handleEcho(from *guard.Peer, payload []byte) error {
	echo, err := wire.ParseEcho(payload)
	if err != nil {
		return err
	}
	t.probes.updateProbe(echo.Token, from, func(pending *probe) {
		if int(echo.Endpoint) < len(pending.result.Endpoints) {
			tested := &pending.result.Endpoints[echo.Endpoint]
			tested.HasShortEcho = tested.HasShortEcho || !echo.IsFullSize
			tested.HasFullEcho = tested.HasFullEcho || echo.IsFullSize
		}
	})
	return nil
}

// handleReport stores the report of a member and completes the probe.
func (t *Transport) handleReport(from *guard.Peer, payload []byte) error {
	report, err := wire.ParseReport(payload)
	if err != nil {
		return err
	}
	t.probes.updateProbe(report.Token, from, func(pending *probe) {
		pending.once.Do(func() {
			pending.result.From, pending.result.Routes = report.SourceAddr, report.Routes
			for i, outcome := range report.DialResults[:min(len(report.DialResults), len(pending.result.Endpoints))] {
				pending.result.Endpoints[i].DialResult = outcome
			}
			close(pending.doneCh)
		})
	})
	return nil
}

// answerProbe starts a test of the sender's endpoints. It ignores the probe if the sender was tested within
// probeInterval, or if maxProbes tests are running.
func (t *Transport) answerProbe(from *guard.Peer, payload []byte) error {
	question, err := wire.ParseProbe(payload)
	if err != nil {
		return err
	}
	if !t.probeSlots.Take(from.Name) {
		return nil
	}
	if !t.RunInBackground(func(context.Context) {
		defer t.probeSlots.GiveBack(from.Name)
		begun := time.Now()
		t.testEndpoints(from, question)
		retry.Sleep(t.ctx, probeInterval-time.Since(begun))
	}) {
		t.probeSlots.GiveBack(from.Name)
	}
	return nil
}

// testEndpoints sends echoes to each endpoint of a member, dials each endpoint, and sends the report.
func (t *Transport) testEndpoints(from *guard.Peer, question wire.Probe) {
	p := t.sessions.getByKey(from)
	if p == nil || p.isCutOff.Load() {
		return
	}
	report := wire.Report{Token: question.Token, DialResults: make([]wire.DialResult, len(from.Record.Endpoints))}
	if source := p.source.Load(); source != nil {
		report.SourceAddr = *source
	}
	ctx, cancel := context.WithTimeout(t.ctx, probeTimeout)
	defer cancel()
	var dials sync.WaitGroup
	for i, endpoint := range from.Record.Endpoints {
		if !t.sessions.mayContact(endpoint, p.endpoint.Load()) {
			continue
		}
		if sender := p.primarySender.Load(); sender != nil && t.sessions.canSendTo(endpoint) {
			for range 2 { // twice, in case a datagram is lost
				for _, full := range []bool{false, true} {
					echo := wire.Echo{Token: question.Token, Endpoint: uint8(i), IsFullSize: full}
					// A missing echo is a valid result.
					_ = t.sealAndWrite(p, sender, endpoint, wire.PacketEcho, echo.Append(nil))
				}
			}
		}
		dials.Go(func() { report.DialResults[i] = t.dialBack(ctx, from.Name, endpoint) })
	}
	dials.Wait()
	for _, hint := range question.Subjects {
		report.Routes = append(report.Routes, t.routeTo(hint))
	}
	payload := report.Append(nil)
	_ = t.Send(from, wire.PacketReport, payload) // the member repeats the probe if the report is lost
	if p.fallback.isOpen() {
		t.sendByFallback(p, wire.PacketReport, payload)
	}
}

// dialBack opens a stream to one endpoint of a member and classifies the result. It first waits until fewer than
// maxProbes endpoints are being dialled.
func (t *Transport) dialBack(ctx context.Context, name pki.Name, endpoint netip.AddrPort) wire.DialResult {
	select {
	case t.dialBackSlots <- struct{}{}:
		defer func() { <-t.dialBackSlots }()
	case <-ctx.Done():
		return wire.NotDialled
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout/2)
	defer cancel()

	conn, _, _, err := t.dialEndpoint(ctx, ctx, endpoint, name, wire.PurposeEpoch)
	var late net.Error
	switch {
	case err == nil:
		t.closeStream(conn)
		return wire.DialSucceeded
	case errors.Is(err, syscall.ECONNREFUSED):
		return wire.DialRefused
	case errors.Is(err, syscall.ENETUNREACH),
		errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EAFNOSUPPORT):
		return wire.NotDialled
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &late) && late.Timeout(),
		errors.Is(err, syscall.EHOSTUNREACH):
		return wire.DialTimedOut
	}
	return wire.DialWrongPeer
}

// routeTo returns the route from this node to the node with the given key hint.
func (t *Transport) routeTo(hint [8]byte) wire.Route {
	all := t.sessions.allSessions()
	i := slices.IndexFunc(all, func(p *session) bool { return wire.OriginHint(p.party.Key) == hint })
	if i < 0 {
		return wire.RouteUnknown
	}
	return all[i].path.route()
}
