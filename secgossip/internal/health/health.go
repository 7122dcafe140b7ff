// Package health detects problems that an operator should fix. A problem concerns either the local node, such
// as a closed port or a full disk, or the cluster, such as an unreachable member.
//
// [Monitor.List] computes the current problems from the sources in [Config], for `secgossip status`.
// [Monitor.Run] checks periodically, logs the changes, and shares the local problems with other members
// through package problems. [Monitor.ShutOut] explains why the cluster rejects the node.
package health

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/problems"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
)

// Monitor detects the problems of a node and its cluster.
type Monitor struct {
	config         Config
	startedAt      time.Time
	replacement    replacement
	copies         copyDetector
	port           portCheck
	problemTimes   problemTimes
	loggedProblems problemLog
}

// Config holds the dependencies of a Monitor.
type Config struct {
	Name        pki.Name
	Logger      *slog.Logger
	Now         func() time.Time
	Files       *persist.Files
	Trust       Trust
	Roster      Roster
	Revocations Revocations
	LocalNode   LocalNode
	Members     Members
	Transport   Transport

	Epoch       func() uint64 // returns the number of the primary epoch (gossip key)
	RotateEvery time.Duration // age at which an epoch is replaced
	// Suspicion returns memberlist's maximum suspicion timeout for a cluster of the given size.
	Suspicion func(members int) time.Duration
	// MissedEvents returns the events that this node should have delivered but did not.
	MissedEvents func() []persist.MissedEvent

	Clock        Clock
	EpochCreated func() time.Time // returns the creation time of the primary epoch, or zero
	ActingKeeper func() string    // returns the keeper that rotates keys, or "" if no keeper can
	// EpochUsedSince returns when this node began to use its epoch.
	EpochUsedSince func() time.Time

	// AgentProblems returns the problems that the embedding program has found on this host. It may be nil.
	AgentProblems func() []problems.Problem
	// FirstSeen returns when this host first verified each identity and revocation.
	FirstSeen func() firstseen.Records
	// Exchange shares the problems of this host with the other members and collects their problems.
	Exchange Exchange
}

// Clock compares the clocks of the members.
type Clock interface {
	View() members.ClockView
	Cluster() time.Time
	OffsetOf(p *guard.Peer) (ahead time.Duration, isKnown bool)
}

// Exchange is the part of problems.Exchange that a Monitor uses.
type Exchange interface {
	Report(keys []string, own []problems.Problem, joined time.Time)
	RemoteProblems() []problems.Problem
}

// Trust is the part of pki.Trust that a Monitor uses.
type Trust interface {
	ReadVerified(credential []byte) (*pki.Credential, error)
	Authorities() []pki.Description
	// IsRootChanging reports whether a root rotation is in progress.
	IsRootChanging() bool
	// IssuerRevoked reports whether the keeper that issued a credential is revoked. It is also true for a keeper's
	// credential that was issued without the current trust lists.
	IssuerRevoked(c *pki.Credential) bool
	// CheckIssuance returns an error if the identity is revoked, or a trust list has invalidated it.
	CheckIssuance(pki.Issuance) error
	// CheckListed returns an error if a trust list has invalidated a credential.
	CheckListed(c *pki.Credential) error
	// MarkedSince returns the time of the trust list, or the zero time without a list.
	MarkedSince() time.Time
	ListMark() pki.ListMark
}

// Roster holds the records of all nodes, including this node.
type Roster interface {
	Get(name pki.Name) *guard.Peer
	ValidPeers() []*guard.Peer // returns the nodes that are not revoked
	Admit(record []byte, now time.Time) (*guard.Peer, error)
}

// Revocations looks up the revocations that are in effect.
type Revocations interface {
	ListForNode(name pki.Name, key ed25519.PublicKey) []*epochs.VerifiedRevocation
}

// LocalNode provides the credential and the advertised address of this node.
type LocalNode interface {
	Credential() []byte
	Endpoint() netip.AddrPort
}

// Members is this node's view of the cluster membership.
type Members interface {
	// Status returns memberlist's status of a node, or "" if the node is unknown.
	Status(name pki.Name) members.Status
	// All returns all members, including this node.
	All() []members.Member
	// ListQuarantined returns the members whose reports are ignored, each with the remaining time.
	ListQuarantined() map[string]string
	// Count returns the number of live members, including this node.
	Count() int
	// Peers returns the other live members, sorted by name.
	Peers() []*guard.Peer
	// RandomPeers returns up to count other live members in random order.
	RandomPeers(count int) []*guard.Peer
}

// Transport reports the connectivity between this node and the other members.
type Transport interface {
	Port() uint16
	Acceptance() transport.Acceptance
	PeerStatus(p *guard.Peer) transport.PeerStatus
	// RequestCallback asks a member to open a stream to this node. It returns false if the request cannot be sent.
	RequestCallback(p *guard.Peer) bool
	// SendRecords sends signed node records to a member.
	SendRecords(to *guard.Peer, records ...[]byte)
}

// New returns a Monitor for a node that is starting.
func New(config Config) *Monitor {
	return &Monitor{config: config, startedAt: config.Now(), loggedProblems: make(problemLog)}
}

// problem is a condition that an operator should fix. `secgossip status` shows all current problems, and the log
// repeats most problems once a day (see isLogged).
type problem struct {
	key     string // stable identifier; the summary may change while the problem lasts
	summary string
	cause   string // likely cause
	hint    string // next step for the operator, in the format of shell.ParseLabeledHint
	kind    problems.Kind

	severity     problems.Severity // default: problems.Critical
	isUnanswered bool              // the problem is that members do not answer
	isShared     bool              // sent to the other members, which cannot detect it
	// isDerived reports whether early versions of the command-line client detect the problem themselves, from other
	// RPC responses. Info omits such a problem, so that these clients do not show it twice.
	isDerived bool
	// isLogged reports whether a derived problem is logged now, as a warning. Other problems are always logged.
	isLogged      bool
	logInterval   time.Duration // default: logRepeatInterval
	solvedMessage string        // logged when the problem ends; default: "problem solved"

	replacedKey string // key of an earlier problem that has turned into this problem
}

// logRepeatInterval is the interval at which the log repeats a lasting problem.
const logRepeatInterval = 24 * time.Hour

// List returns the current problems of this host and the cluster, and the problems that other hosts report.
func (m *Monitor) List() []problems.Problem {
	var own []problems.Problem
	for _, p := range m.findProblems() {
		own = append(own, m.describeProblem(p))
	}
	return problems.Merge(string(m.config.Name), own, m.config.Exchange.RemoteProblems())
}

// LegacyProblemInfo returns the next step and the cause of each problem, keyed by its text, for clients that do not call
// List. It omits advice and derived problems, because early clients derive these problems themselves and warn
// about every entry.
func (m *Monitor) LegacyProblemInfo() (next, causes map[string]string) {
	var all []problems.Problem
	for _, p := range m.findProblems() {
		if !p.isDerived {
			all = append(all, m.describeProblem(p))
		}
	}
	next, causes = make(map[string]string), make(map[string]string)
	for _, p := range problems.Merge(string(m.config.Name), all, m.config.Exchange.RemoteProblems()) {
		if p.Severity != problems.Advice {
			next[p.String()], causes[p.String()] = p.Step(), p.Cause
		}
	}
	return next, causes
}

func (m *Monitor) describeProblem(p problem) problems.Problem {
	next, commands := shell.ParseLabeledHint(p.hint)
	return problems.Problem{
		What: p.summary, Cause: p.cause, Next: next, Commands: commands, Severity: cmp.Or(p.severity, problems.Critical), Kind: cmp.Or(p.kind, problems.Other),
		Since: m.problemTimes.sinceWhen(p.key), Unanswered: p.isUnanswered,
	}
}

// reportProblems passes the shared problems of this host to the Exchange.
func (m *Monitor) reportProblems(all []problem) {
	var keys []string
	var own []problems.Problem
	for _, p := range all {
		if p.isShared {
			keys, own = append(keys, p.key), append(own, m.describeProblem(p))
		}
	}
	var joined time.Time
	for _, member := range m.config.Members.All() {
		if member.Status.IsLive() && member.Since.After(joined) {
			joined = member.Since
		}
	}
	m.config.Exchange.Report(keys, own, joined)
}

func (m *Monitor) findProblems() []problem {
	var all []problem
	out := m.ShutOut()
	if out != nil {
		all = append(all, problem{key: "shut out", summary: out.Error(), cause: out.causeText(), hint: out.Step(), replacedKey: ownExpiryProblemKey, kind: problems.Members})
	}
	all = append(all, problemsOfKind(problems.Security, m.copies.copyProblems(m.config.Roster))...)
	all = append(all, m.impostorProblems()...)
	all = append(all, problemsOfKind(problems.Certificates, m.expiringCertificates())...)
	all = append(all, problemsOfKind(problems.Security, m.revokedIssuerProblems())...)
	all = append(all, problemsOfKind(problems.Security, m.trustListProblems())...)
	all = append(all, problemsOfKind(problems.Events, m.missedEventProblems())...)
	all = append(all, m.hostProblems()...)
	all = append(all, m.clusterProblems()...)
	// Skip the network checks if missing traffic has another cause. Members send nothing to a rejected node.
	// After a copy of this node has run, packets do not arrive until the epoch of that time is removed.
	if out == nil && time.Since(m.copies.lastEvidenceOf(m.config.Name)) > 2*m.config.RotateEvery {
		all = append(all, problemsOfKind(problems.Network, m.networkProblems())...)
	}
	return all
}

// problemsOfKind sets the kind of all problems and returns the slice.
func problemsOfKind(kind problems.Kind, all []problem) []problem {
	for i := range all {
		all[i].kind = kind
	}
	return all
}

// problemTimes stores when each current problem first appeared, by key. The zero value is ready to use.
type problemTimes struct {
	mu        sync.Mutex
	byProblem map[string]time.Time
}

// sinceWhen returns when a problem first appeared, or the current time for a new problem.
func (f *problemTimes) sinceWhen(key string) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if since, ok := f.byProblem[key]; ok {
		return since
	}
	return time.Now()
}

// keepCurrent records the current problems and forgets all other problems.
func (f *problemTimes) keepCurrent(now []problem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.byProblem
	f.byProblem = make(map[string]time.Time)
	for _, p := range now {
		if since, ok := before[p.key]; ok {
			f.byProblem[p.key] = since
		} else {
			f.byProblem[p.key] = time.Now()
		}
	}
}

// checkInterval is the interval at which a Monitor checks for problems.
const checkInterval = 5 * time.Second

// Run checks for problems until ctx ends. It logs new and solved problems, and reports shared problems to the
// other members.
func (m *Monitor) Run(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		m.saveReplacement()
		m.port.testPort(m.config.Members.Peers(), m.config.Transport)
		m.checkProblems()
	}
}

// checkProblems finds the current problems, and shares and logs the changes.
func (m *Monitor) checkProblems() {
	all := append(m.findProblems(), m.memberClockProblems()...)
	m.problemTimes.keepCurrent(all)
	m.reportProblems(all)
	m.loggedProblems.logChanged(m.config.Logger, all)
}

// problemLog records when each problem was logged, by key. It holds at most a few entries per member.
type problemLog map[string]*loggedProblem

type loggedProblem struct {
	problem
	loggedAt time.Time // when the problem was last logged
	isOpen   bool      // the end of the problem has not been logged yet
}

// logChanged logs new problems, solved problems, and problems whose log interval has passed. A problem that comes and
// goes is also logged only once per interval. A problem with isDerived is logged only if isLogged is set.
func (l problemLog) logChanged(logger *slog.Logger, all []problem) {
	now := time.Now()
	there := make(map[string]bool)
	for _, p := range all {
		there[p.key], there[p.replacedKey] = true, true
		if s := l[p.key]; (!p.isDerived || p.isLogged) && (s == nil || s.isDue(now)) {
			l[p.key] = &loggedProblem{p, now, true}
			level := slog.LevelError
			if p.isDerived || cmp.Or(p.severity, problems.Critical) != problems.Critical {
				level = slog.LevelWarn
			}
			logger.Log(context.Background(), level, p.summary, slog.String("next", shell.PlainHint(p.hint)))
		}
	}
	for key, s := range l {
		if s.isOpen && !there[key] {
			s.isOpen = false
			logger.Info(cmp.Or(s.solvedMessage, "problem solved"), slog.String("problem", s.summary))
		}
	}
	maps.DeleteFunc(l, func(key string, s *loggedProblem) bool { return !there[key] && s.isDue(now) })
}

// isDue reports whether the log may repeat the problem.
func (s *loggedProblem) isDue(now time.Time) bool {
	return now.Sub(s.loggedAt) >= cmp.Or(s.logInterval, logRepeatInterval)
}
