// Package netprocess implements the network process, one of the two processes of an agent. The network process
// holds the node's keys and sockets, and runs the gossip node, the RPC server and the metrics server. The
// other process, the runner, starts it, runs the handlers and holds the issuing key. They communicate through
// package link.
//
// [Run] is the entry point. It receives the settings from the runner and starts an agent, the main type of
// this package. The agent loads the keys, drops its privileges, and then opens the gossip and RPC ports. An
// observer forwards cluster events to the runner and to client streams. Package service answers the RPC
// calls. Background goroutines join the cluster, renew certificates and write the audit log.
//
// The home is the folder with a node's keys and certificates. A keeper is a node that issues certificates and
// rotates the gossip key. An epoch is one generation of that key.
package netprocess

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/service"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/host/sockets"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// agent holds the state of the network process. Handlers and discovery providers belong to the runner
// instead.
type agent struct {
	settings   settings.Settings // settings at startup, without the handler settings
	stateDir   homedir.StateDir
	identity   *homedir.Node
	credential atomic.Pointer[homedir.VerifiedIdentity] // credential that the node currently uses
	logger     *slog.Logger
	options    startOptions
	layers     []handler.Layer // sandbox mechanisms that confine this process
	epoch      uint64          // primary epoch at startup, for the banner; 0 if none
	problems   problemSet

	node          *secgossip.Node
	observer      *observer
	runner        *runnerClient
	audits        *auditor
	enrollServer  enrollServer
	tags          *tags
	renewNow      chan struct{} // wakes the renewer of this node's certificate
	valuesChanged chan struct{} // wakes forwardValues
	identityStore storedIdentity

	dispatcher  callDispatcher // routes RPC calls to the service
	rpc         *rpc.Listener  // TLS listener of rpcPort
	rpcPort     port           // serves RPC clients over mutual TLS
	hostPort    port           // serves local commands over a Unix socket
	metricsPort port

	level slog.LevelVar
	logs  *logs.Hub

	ctx            context.Context // cancelled by Close
	cancel         context.CancelFunc
	leaveRequested chan struct{} // closed when a client has asked the node to leave
	leaveDone      chan struct{} // closed when the node has left the cluster
	goroutines     sync.WaitGroup
	closeMu        sync.Mutex // prevents runInBackground from starting a goroutine while Close cancels ctx
}

// maxLockedBuffers is the maximum number of secrets in locked memory. An agent holds two node keys, the key
// of the keyring file, the preamble secret and four epoch keys. It needs twice as many buffers while it reads
// files.
const maxLockedBuffers = 16

// confineFunc drops the privileges of this process before the gossip and RPC ports are opened. It returns the
// status of each sandbox mechanism. If socketFolder is not empty, the process keeps the right to remove the
// metrics socket from that folder.
type confineFunc func(socketFolder string) ([]handler.Layer, error)

// startOptions holds the parameters of startAgent that are not settings.
type startOptions struct {
	ctx         context.Context  // cancelling it aborts the startup
	portTimeout time.Duration    // how long to wait for a port in use
	confine     confineFunc      // drops privileges; if nil, the process keeps them
	handlers    string           // description of the handlers, for the banner
	stateDir    homedir.StateDir // state directory; if empty, the home is used
	release     string           // version of the program
	paths       pathRewriter     // replaces /proc/self/fd paths in messages

	isGroupAdmitted func() bool // reports whether local-group has got access after the start; may be nil
}

// startAgent loads the home and starts the node and its servers. It writes a banner and then the log to log.
// The caller must hold the lock of the home. An error wraps link.ErrSetup if a restart with the same settings
// and home would fail again.
func startAgent(at homedir.Home, settings settings.Settings, runner *runnerClient, options startOptions, log io.Writer) (*agent, error) {
	if err := keyring.Harden(maxLockedBuffers); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, fmt.Errorf("%w: %w", link.ErrSetup, err)
	}
	gate := &logs.Gate{Output: log}
	a := &agent{
		settings:       settings,
		stateDir:       cmp.Or(options.stateDir, at.DefaultStateDir()),
		options:        options,
		runner:         runner,
		tags:           newTags(settings.Tags, runner),
		renewNow:       make(chan struct{}, 1),
		leaveRequested: make(chan struct{}),
		leaveDone:      make(chan struct{}),
	}
	a.enrollServer.agent = a
	a.level.Set(settings.LogLevel)
	a.valuesChanged = make(chan struct{}, 1)
	a.logs = logs.NewHub()
	a.logger = slog.New(slog.NewMultiHandler(slog.NewTextHandler(gate, &slog.HandlerOptions{Level: &a.level}), a.logs.Handler()))
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.runner.onWait = func() { gate.Release("") }
	if err := a.startNode(at, options); err != nil {
		gate.Release("")
		a.Close()
		return nil, err
	}
	gate.Release(a.banner())
	return a, nil
}

func (a *agent) startNode(at homedir.Home, options startOptions) error {
	var err error
	if err = a.loadHome(at, options); err != nil {
		return err
	}
	if a.identity.Keyring.Recovered() {
		a.logger.Warn("keyring was damaged, its previous version is in use; newer epochs are fetched from other members")
	}
	a.openAudit()
	a.identityStore.bundle = a.identity.Trust.Bundle()
	a.runner.trust.trust = a.identity.Trust
	events := service.NewHub()
	a.persistEventHistory(events)
	answers := &service.AnswerForwarder{Streams: events, Logger: a.logger}
	a.runner.answers.Store(answers)
	listener, err := a.listenOrWait(options, "rpc-addr", a.settings.RPC.String(), func() (net.Listener, error) {
		return sockets.Listen(a.settings.RPC)
	})
	if err != nil {
		return explainListenError("rpc-addr", a.settings.RPC, err)
	}
	own := func() (*tls.Certificate, error) { return a.identity.Identity.Certificate() }
	a.rpc = rpc.NewListener(listener, a.identity.Trust.ServerTLS(own, []pki.Kind{pki.KindClient}, time.Now))
	a.rpcPort.Listener = a.rpc
	if err := a.serveRPC(rpcauth.NewVerifier(a.identity.Trust)); err != nil {
		return err
	}
	observer := &observer{
		runner:    a.runner,
		hub:       events,
		logger:    a.logger,
		nowFunc:   time.Now,
		audits:    a.audits,
		rootState: a.answerRootQuery,
		answerBuiltin: func(q secgossip.Query, answer func([]byte) ([]byte, error)) {
			a.runInBackground(func() {
				if a.holdAnswer(q) {
					answers.AnswerBuiltin(q, answer)
				}
			})
		},
	}
	observer.startCoalescing()
	a.observer = observer
	a.goroutines.Go(func() { observer.members.deliverBatches(a.ctx) })
	a.goroutines.Go(func() { observer.events.deliverBatches(a.ctx) })
	a.epoch = a.identity.Keyring.Keyring().Primary().Number
	if err := a.awaitRenewalIfExpired(options.ctx); err != nil {
		return err
	}
	config := a.nodeConfig(observer)
	config.Release = options.release
	err = a.awaitAddress(options, "bind", a.settings.Bind.Addr.String(), func() (err error) {
		a.node, err = secgossip.New(config)
		return err
	})
	if err != nil {
		return explainListenError("bind", a.settings.Bind.Addr, a.stateDir.Explain(err))
	}
	answers.Node.Store(a.node)
	a.goroutines.Go(func() { a.audits.announceHeadLoop(a.ctx, a.node) })
	a.enrollServer.isReady.Store(true)
	a.goroutines.Go(func() { a.newRenewer(a.requestRenewal).Run(a.ctx) })
	a.goroutines.Go(a.renewClientLoop)
	a.goroutines.Go(a.syncEnrollmentsLoop)
	a.goroutines.Go(a.storeIdentityLoop)
	a.runner.setAcknowledger(a.node.Acknowledge)
	a.runner.setRevocationSource(a.node.SignedRevocations)
	// The runner needs the trust lists before it repeats interrupted runs.
	if err := errors.Join(a.runner.sendTrust(), a.tags.storeAndSend(a.node.Tags())); err != nil {
		return err
	}
	a.goroutines.Go(a.forwardValues)
	a.serveMetrics()
	a.serveHostSocket()
	if a.settings.Discover != "" {
		a.goroutines.Go(a.discoverNeighbours)
	}
	a.startService(events)
	return nil
}

// nodeConfig returns the configuration of the gossip node.
func (a *agent) nodeConfig(observer secgossip.Observer) secgossip.Config {
	identity := a.identity.Identity
	identity.Credential = a.credential.Load().Raw
	return secgossip.Config{
		Identity:  identity,
		Trust:     a.identity.Trust,
		Keyring:   a.identity.Keyring,
		Observer:  observer,
		Bind:      a.settings.Bind.Addr,
		IPv4First: a.settings.Bind.IPv4First,
		Advertise: a.settings.AdvertisedAddresses(),
		Tags:      a.settings.Tags,
		Profile:   a.chooseProfile(),
		StateDir:  a.stateDir.State(),
		Rejoin:    a.settings.Rejoin,
		Replay:    a.settings.Replay,

		ObservedBuiltins:  []string{rpcauth.OutcomeQuery, rpcauth.WitnessQuery, rpcauth.RootQuery, rpcauth.ValueQuery, rpcauth.RunsQuery},
		Acknowledged:      true,
		SignedReportsOnly: a.settings.SignedOnly,

		ReconnectTimeout: a.settings.ReconnectTimeout,
		TombstoneTimeout: a.settings.TombstoneTimeout,

		Accepted:    func(e secgossip.Event) { a.runner.outcomes.MarkPending(e.Key(), e.ID) },
		Missed:      a.runner.noteMissed,
		HasHandler:  a.runner.wantsEvent,
		Invited:     a.enrollServer.matchPreamble,
		Witness:     a.audits.storeWitnessedHead,
		Renew:       a.renewAtIssuer,
		Enrollments: a.enrollmentListIfDifferent,
		OnTrustList: a.handleNewTrustList,
		OnValues:    a.auditValueChanges,
		RotateEvery: a.settings.RotateEvery,
		UnauthenticatedCounts: func() map[string]uint64 {
			return map[string]uint64{"rpc_strangers_dropped": a.rpc.Counters()["strangers_dropped"]}
		},
		OnRevocations:    a.handleRevocations,
		ApplyRevocations: a.runner.applyRevocations,

		Problems: a.localProblems,
		Logger:   a.logger,
	}
}

// loadHome loads the keys and certificates from the home. It drops the privileges of the process as soon as
// the keys are loaded.
func (a *agent) loadHome(at homedir.Home, options startOptions) error {
	if err := at.Sweep(a.stateDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		// Leftover files are encrypted and never read, so this is not fatal. The next startup tries again.
		a.logger.Warn("cannot remove temporary files", "error", err)
	}
	if inner := at.NestedHome(); inner != "" {
		a.logger.Warn("another home was copied into this one, and is not used", "file", filepath.Base(string(inner)))
	}
	var listening error // wraps link.ErrSetup only if a restart would fail again
	var err error
	a.identity, err = at.LoadNodeAndConfine(a.stateDir, a.settings.Unlock, a.settings.Keyring == settings.KeyringMemory, func() error {
		// Unix sockets must be created while the process may still write to their folders.
		if listening = a.listenMetrics(options); listening != nil {
			return listening
		}
		a.listenHostSocket()
		if options.confine == nil {
			return nil
		}
		var err error
		a.layers, err = options.confine(a.metricsSocketFolder())
		return err
	}, at.CertificateValidationTime(a.stateDir, time.Now()))
	if listening != nil {
		return listening
	}
	if err != nil {
		return fmt.Errorf("%w: %w", link.ErrSetup, err)
	}
	a.credential.Store(a.identity.CurrentIdentity())
	return nil
}

// runInBackground runs f in a goroutine that Close waits for. f must return soon after a.ctx is cancelled. If
// Close has begun, runInBackground returns false and does not run f.
func (a *agent) runInBackground(f func()) bool {
	a.closeMu.Lock()
	defer a.closeMu.Unlock()
	if a.ctx.Err() != nil {
		return false
	}
	a.goroutines.Go(f)
	return true
}

// serveRPC starts the RPC server. Each call passes mutual TLS and the authorization gate before it reaches
// the dispatcher.
func (a *agent) serveRPC(verifier *rpcauth.Verifier) error {
	gate, err := rpcauth.NewGate(rpcauth.GateConfig{
		Verifier: verifier,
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
		Node:           a.node,
		Runner:         a.runner,
		Trust:          a.identity.Trust,
		Verifier:       rpcauth.NewVerifier(a.identity.Trust),
		Streams:        events,
		Logs:           a.logs,
		Layers:         a.layers,
		Logger:         a.logger,
		Tags:           a.tags.currentTags,
		Providers:      a.providerStatus,
		Counters:       a.rpc.Counters,
		CoalescedCount: a.observer.coalescedEvents.Load,
		SetTags: func(set map[string]string, deleted []string) (map[string]string, error) {
			return a.tags.update(a.node, set, deleted)
		},
		StartLeaving:    func() { close(a.leaveRequested) },
		LeaveCh:         a.leaveDone,
		ListEnrollments: a.syncEnrollments,
		Audit:           a.auditCall,
		Context:         a.ctx,
		Background:      a.runInBackground,
	})
	a.dispatcher.setHandler(rpc.WithRevocationsHeader(rpc.Handler(calls, a.logger, service.RewritePaths(a.options.paths.rewrite)), a.node.RevocationState))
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

// auditCall records details that the authorization gate cannot see, because they are in the request body.
// These are the name that a call affects (target), or the refusal of a signed message.
func (a *agent) auditCall(r rpcauth.AuditRecord, target string) {
	if r.Verdict != rpcauth.Allowed {
		a.logCallDecision(r)
		return
	}
	a.audits.auditCallDecision(r, target)
}

// LeaveRequested returns a channel that is closed when a client asks the agent to leave the cluster.
func (a *agent) LeaveRequested() <-chan struct{} { return a.leaveRequested }

// Leave leaves the cluster permanently. The caller must call Close afterwards.
func (a *agent) Leave() error { return a.node.Leave() }

// LeaveToReturn is like Leave, but the other members expect the agent to come back, as after a reboot.
func (a *agent) LeaveToReturn() error { return a.node.LeaveToReturn() }

// Close delivers the events that wait for coalescing, stops all servers and goroutines, waits for them, and
// erases the secrets.
func (a *agent) Close() error {
	if a.observer != nil {
		a.observer.stopCoalescing()
	}
	a.closeMu.Lock()
	a.cancel()
	a.closeMu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), link.CloseTimeout)
	defer cancel()
	problems := []error{
		a.metricsPort.close(a.ctx), // a.ctx is cancelled, so scrapes are not waited for
		a.hostPort.close(ctx),
		a.rpcPort.close(ctx), // lets a pending Leave call receive its response
	}
	if a.node != nil {
		problems = append(problems, a.node.Close())
	}
	a.goroutines.Wait()
	if a.audits != nil {
		problems = append(problems, a.audits.close())
	}
	if a.identity != nil {
		// A call that is still running after link.CloseTimeout gets an error from the destroyed keys.
		a.identity.Destroy()
	}
	return errors.Join(problems...)
}
