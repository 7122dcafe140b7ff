package netprocess

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/agent/service"
	"github.com/secgossip/secgossip/internal/host/sockets"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// serveRPC opens the RPC port. Each call passes mutual TLS and the authorization gate before it reaches
// the dispatcher.
func (a *agent) serveRPC() error {
	listener, err := a.listenOrWait(a.options, "rpc-addr", a.settings.RPC.String(), func() (net.Listener, error) {
		return sockets.Listen(a.settings.RPC)
	})
	if err != nil {
		return explainListenError("rpc-addr", a.settings.RPC, err)
	}
	own := func() (*tls.Certificate, error) { return a.identity.Identity.Certificate() }
	a.rpc = rpc.NewListener(listener, a.identity.Trust.ServerTLS(own, []pki.Kind{pki.KindClient}, time.Now))
	a.rpcPort.Listener = a.rpc
	gate, err := rpcauth.NewGate(rpcauth.GateConfig{
		Verifier: rpcauth.NewVerifier(a.identity.Trust),
		Rules:    rpc.Rules(),
		Now:      time.Now,
		Audit:    a.logCallDecision,
		Refuse:   rpc.Refuse,
	})
	if err != nil {
		return err
	}
	a.rpcPort.serve(a, rpc.NewServer(a.rpc.LimitClients(gate.Wrap(&a.dispatcher))), "rpc stopped")
	return nil
}

// startService creates the RPC service and routes calls to it. The node must be running.
func (a *agent) startService(events *service.Hub) {
	calls := service.New(service.Config{
		Node:     a.node,
		Runner:   a.runner,
		Trust:    a.identity.Trust,
		Verifier: rpcauth.NewVerifier(a.identity.Trust),
		Streams:  events,
		Logs:     a.logs,
		Layers:   a.layers,
		Logger:   a.logger,
		Context:  a.ctx,
		LeaveCh:  a.leaveDone,
		Process:  a,
	})
	handler := rpc.Handler(calls, a.logger, service.RewritePaths(a.options.paths.rewrite))
	a.dispatcher.setHandler(rpc.WithRevocationsHeader(handler, a.node.RevocationState))
}

// These methods and Audit implement service.Process.

func (a *agent) Tags() map[string]string      { return a.tags.currentTags() }
func (a *agent) Providers() map[string]string { return a.providerStatus() }
func (a *agent) Counters() map[string]uint64  { return a.rpc.Counters() }
func (a *agent) CoalescedCount() uint64       { return a.observer.coalescedEvents.Load() }
func (a *agent) StartLeaving()                { close(a.leaveRequested) }
func (a *agent) Background(f func()) bool     { return a.runInBackground(f) }

func (a *agent) SetTags(set map[string]string, deleted []string) (map[string]string, error) {
	return a.tags.update(a.node, set, deleted)
}

func (a *agent) ListEnrollments(ctx context.Context) (enrollments.List, []string, error) {
	return a.syncEnrollments(ctx)
}

// logCallDecision logs an authorization decision and passes it to the audit log, which omits some allowed calls (see
// unauditedPrefixes). Refusals are logged as warnings. Allowed queries are logged at DEBUG, because `event --wait` asks
// several each second.
func (a *agent) logCallDecision(r rpcauth.AuditRecord) {
	a.audits.auditCallDecision(r, "")
	level := slog.LevelInfo
	switch {
	case r.Verdict != rpcauth.Allowed:
		level = slog.LevelWarn
	case strings.HasSuffix(r.What, "/AskQuery"):
		level = slog.LevelDebug
	}
	a.logger.Log(a.ctx, level, "rpc audit", "verdict", string(r.Verdict), "principal", string(r.Who), "token", r.Token,
		"procedure", r.What, "source", r.Source, "reason", r.Reason, "skipped", r.Skipped)
}

// Audit records details that the authorization gate cannot see, because they are in the request body.
// These are the name that a call affects (target), or the refusal of a signed message.
func (a *agent) Audit(r rpcauth.AuditRecord, target string) {
	if r.Verdict != rpcauth.Allowed {
		a.logCallDecision(r)
		return
	}
	a.audits.auditCallDecision(r, target)
}
