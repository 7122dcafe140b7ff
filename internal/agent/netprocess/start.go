package netprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/service"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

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
		logs:           logs.NewHub(),
		valuesChanged:  make(chan struct{}, 1),
		leaveRequested: make(chan struct{}),
		leaveDone:      make(chan struct{}),
	}
	a.enrollServer.agent = a
	a.level.Set(settings.LogLevel)
	textLog := slog.NewTextHandler(gate, &slog.HandlerOptions{Level: &a.level})
	a.logger = slog.New(slog.NewMultiHandler(textLog, a.logs.Handler()))
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.runner.onWait = func() { gate.Release("") }
	if err := a.startParts(at); err != nil {
		gate.Release("")
		a.Close()
		return nil, err
	}
	gate.Release(a.banner())
	return a, nil
}

// startParts starts the parts of the process, each after the parts that it uses.
func (a *agent) startParts(at homedir.Home) error {
	if err := a.loadHome(at, a.options); err != nil {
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
	if err := a.serveRPC(); err != nil {
		return err
	}
	a.startObserver(events, answers)
	if err := a.startNode(); err != nil {
		return err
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

// startObserver starts to forward the events of the cluster to the runner and to the streams of clients.
func (a *agent) startObserver(events *service.Hub, answers *service.AnswerForwarder) {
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
}

// startNode starts the gossip node. It waits for the renewal of an expired certificate, and for the bind address.
func (a *agent) startNode() error {
	a.epoch = a.identity.Keyring.Keyring().Primary().Number
	if err := a.awaitRenewalIfExpired(a.options.ctx); err != nil {
		return err
	}
	config := a.nodeConfig()
	err := a.awaitAddress(a.options, "bind", a.settings.Bind.Addr.String(), func() (err error) {
		a.node, err = secgossip.New(config)
		return err
	})
	if err != nil {
		return explainListenError("bind", a.settings.Bind.Addr, a.stateDir.Explain(err))
	}
	a.observer.node.Store(a.node)
	return nil
}

// nodeConfig returns the configuration of the gossip node.
func (a *agent) nodeConfig() secgossip.Config {
	identity := a.identity.Identity
	identity.Credential = a.credential.Load().Raw
	return secgossip.Config{
		Identity:  identity,
		Trust:     a.identity.Trust,
		Keyring:   a.identity.Keyring,
		Observer:  a.observer,
		Bind:      a.settings.Bind.Addr,
		IPv4First: a.settings.Bind.IPv4First,
		Advertise: a.settings.AdvertisedAddresses(),
		Tags:      a.settings.Tags,
		Profile:   a.chooseProfile(),
		StateDir:  a.stateDir.State(),
		Rejoin:    a.settings.Rejoin,
		Release:   a.options.release,
		Replay:    a.settings.Replay,

		ObservedBuiltins: []string{
			rpcauth.OutcomeQuery, rpcauth.WitnessQuery, rpcauth.RootQuery, rpcauth.ValueQuery, rpcauth.RunsQuery,
		},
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
