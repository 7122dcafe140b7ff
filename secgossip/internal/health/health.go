// Package health finds what an operator should mend: about a node, such as that the other members do not accept
// it, that its port is closed or its disk full, and about the cluster, such as a member that does not answer.
package health

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/clock"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/ledger"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/problems"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
)

// Monitor looks for problems of a node.
type Monitor struct {
	config       Config
	started      time.Time
	replacement  replacement
	copies       copyDetector
	port         portCheck
	problemTimes problemTimes
}

// Config is what a Monitor needs of its node.
type Config struct {
	Name        pki.Name
	Logger      *slog.Logger
	Now         func() time.Time
	State       persist.Folder
	Unwritten   *persist.Unwritten
	Trust       Trust
	Roster      Roster
	Revocations Revocations
	Self        Self
	Members     Members
	Transport   Transport

	Epoch       func() uint64 // the one that this node uses
	RotateEvery time.Duration // how long one is used
	// Suspicion is how long memberlist suspects a member at most, among so many.
	Suspicion func(members int) time.Duration
	// MissedEvents lists events that this node should have delivered and did not.
	MissedEvents func() []persist.Missed

	Clock        Clock
	EpochCreated func() time.Time // the one that this node uses; zero: there is none
	ActingKeeper func() string    // empty: no keeper can act
	// EpochUsedSince returns when this node began to use its epoch.
	EpochUsedSince func() time.Time

	// AgentProblems returns what the program around the node has found on this host. Nil is allowed.
	AgentProblems func() []problems.Problem
	// FirstSeen returns when this host first verified each identity and revocation.
	FirstSeen func() firstseen.Records
	// Exchange tells the other members what is wrong with this host, and the other way round.
	Exchange Exchange
}

// Clock compares the clocks of the members.
type Clock interface {
	View() clock.View
	Cluster() time.Time
}

// Exchange is that of package problems.
type Exchange interface {
	Report(keys []string, own []problems.Problem, joined time.Time)
	Others() []problems.Problem
}

// Trust reads credentials that were verified, and knows who signs them.
type Trust interface {
	ReadVerified(credential []byte) (*pki.Credential, error)
	Authorities() []pki.Description
	// IsRootChanging reports whether one root is about to take the place of another.
	IsRootChanging() bool
	// IssuerRevoked reports whether the keeper was revoked that has issued a credential.
	IssuerRevoked(c *pki.Credential) bool
	// CheckRevoked is that of pki.Trust.
	CheckRevoked(kind pki.Kind, name pki.Name, key ed25519.PublicKey, notBefore time.Time) error
	// CheckListed returns an error if a trust list has ended a credential.
	CheckListed(c *pki.Credential) error
	// MarkedSince returns the time of the trust list, or the zero time without a list.
	MarkedSince() time.Time
	ListMark() pki.ListMark
}

// Roster holds the records of all nodes, this one included.
type Roster interface {
	Get(name pki.Name) *guard.Peer
	Valid() []*guard.Peer // that were not revoked
	Admit(record []byte, now time.Time) (*guard.Peer, error)
}

// Revocations are those that hold.
type Revocations interface {
	About(name pki.Name, key ed25519.PublicKey) []*ledger.Revocation
}

// Self is what this node says about itself.
type Self interface {
	Credential() []byte
	Endpoint() netip.AddrPort
}

// Members are those that this node knows.
type Members interface {
	// Status returns what memberlist says about a node, nothing if it has not met the node.
	Status(name pki.Name) members.Status
	// All returns every member, this node included.
	All() []members.Member
	// ListQuarantined returns those whose word does not count, each with the time until it does.
	ListQuarantined() map[string]string
	// Count returns how many are alive, this node included.
	Count() int
	// Peers returns the other live members, by name.
	Peers() []*guard.Peer
	// Random returns up to so many of them in random order.
	Random(count int) []*guard.Peer
}

// Transport knows what gets through to the others, and from them.
type Transport interface {
	Port() uint16
	Standing() transport.Standing
	Seen(p *guard.Peer) transport.Seen
	// CallBack asks a member to open a stream to this node. It is false if it cannot.
	CallBack(p *guard.Peer) bool
	// Show sends records of nodes to a member.
	Show(to *guard.Peer, records ...[]byte)
}

// New returns a Monitor of a node that starts now.
func New(config Config) *Monitor { return &Monitor{config: config, started: config.Now()} }

// problem is something that an operator should mend. `secgossip status` shows all there are; the
// log has each once a day.
type problem struct {
	key     string // what it is about: the words may change while it lasts
	summary string
	cause   string // how that comes about
	next    string // the next step, as package shell reads it
	kind    problems.Kind

	severity     problems.Severity // empty: problems.Critical
	isUnanswered bool              // members do not answer
	isShared     bool              // the other members are told: they cannot find it out by themselves
	// isDerived says that the part of the node which has the problem logs it, and that released clients find it
	// out by themselves, from other answers of the agent.
	isDerived bool

	replaces string // the key of a problem that has become this one
}

// logRepeatInterval is how often the log repeats a problem that lasts.
const logRepeatInterval = 24 * time.Hour

// List returns all problems that there are now: those of this host and of the cluster, and those that other hosts
// report.
func (m *Monitor) List() []problems.Problem {
	var own []problems.Problem
	for _, p := range m.findProblems() {
		own = append(own, m.describeProblem(p))
	}
	return problems.Merge(string(m.config.Name), own, m.config.Exchange.Others())
}

// Info returns the texts of problems, each with its next step and its cause, for clients that do not ask for the list.
// Clients of the first releases work out the derived problems themselves, and show a warning for each problem that Info
// returns.
func (m *Monitor) Info() (next, causes map[string]string) {
	var all []problems.Problem
	for _, p := range m.findProblems() {
		if !p.isDerived {
			all = append(all, m.describeProblem(p))
		}
	}
	next, causes = make(map[string]string), make(map[string]string)
	for _, p := range problems.Merge(string(m.config.Name), all, m.config.Exchange.Others()) {
		if p.Severity != problems.Advice {
			next[p.String()], causes[p.String()] = p.Step(), p.Cause
		}
	}
	return next, causes
}

func (m *Monitor) describeProblem(p problem) problems.Problem {
	next, commands := shell.ReadStep(p.next)
	return problems.Problem{
		What: p.summary, Cause: p.cause, Next: next, Commands: commands, Severity: cmp.Or(p.severity, problems.Critical), Kind: cmp.Or(p.kind, problems.Other),
		Since: m.problemTimes.sinceWhen(p.key), Unanswered: p.isUnanswered,
	}
}

// reportProblems tells the other members what is wrong with this host.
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
		all = append(all, problem{key: "shut out", summary: out.Error(), cause: out.causeText(), next: out.Step(), replaces: ownExpires, kind: problems.Members})
	}
	all = append(all, problemsOfKind(problems.Security, m.copies.copyProblems(m.config.Roster))...)
	all = append(all, m.impostorProblems()...)
	all = append(all, problemsOfKind(problems.Certificates, m.expiringCertificates())...)
	all = append(all, problemsOfKind(problems.Security, m.revokedIssuerProblems())...)
	all = append(all, problemsOfKind(problems.Security, m.trustListProblems())...)
	all = append(all, problemsOfKind(problems.Events, m.missedEvents())...)
	all = append(all, m.hostProblems()...)
	all = append(all, m.clusterProblems()...)
	// Nobody talks to a node that is shut out. Nor do datagrams get to one of which there was a
	// copy, until the epoch of that time is gone. Neither says anything about ports.
	if out == nil && time.Since(m.copies.lastEvidenceOf(m.config.Name)) > 2*m.config.RotateEvery {
		all = append(all, problemsOfKind(problems.Network, m.networkProblems())...)
	}
	return all
}

// problemsOfKind makes problems those of one kind.
func problemsOfKind(kind problems.Kind, all []problem) []problem {
	for i := range all {
		all[i].kind = kind
	}
	return all
}

// problemTimes remembers since when there have been problems, by their keys. The zero value is ready.
type problemTimes struct {
	mu  sync.Mutex
	all map[string]time.Time
}

// sinceWhen returns since when there has been a problem: now, if it is new.
func (f *problemTimes) sinceWhen(key string) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	if since, ok := f.all[key]; ok {
		return since
	}
	return time.Now()
}

// keepCurrent notes which problems there are now, and forgets all others.
func (f *problemTimes) keepCurrent(now []problem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.all
	f.all = make(map[string]time.Time)
	for _, p := range now {
		if since, ok := before[p.key]; ok {
			f.all[p.key] = since
		} else {
			f.all[p.key] = time.Now()
		}
	}
}

// checkInterval is how often a Monitor looks for problems.
const checkInterval = 5 * time.Second

// Run logs problems, and what is over, until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	said := make(problemLog)
	saved := m.replacement.currentHolder(time.Time{}) // as Load read it
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		saved = m.saveReplacement(saved)
		m.port.testPort(m.config.Members.Peers(), m.config.Transport)
		all := m.findProblems()
		m.problemTimes.keepCurrent(all)
		m.reportProblems(all)
		said.logChanged(m.config.Logger, slices.DeleteFunc(all, func(p problem) bool { return p.isDerived }))
	}
}

// problemLog remembers what the log says of each problem. There are no more than a few for each
// member.
type problemLog map[string]*loggedProblem

type loggedProblem struct {
	at      time.Time // when it was last said
	summary string
	isOpen  bool // and that it is over was not
}

// logChanged logs problems that are new or have lasted for a day, and those that are over. One that
// comes and goes is logged once a day too.
func (l problemLog) logChanged(logger *slog.Logger, all []problem) {
	now := time.Now()
	there := make(map[string]bool)
	for _, p := range all {
		there[p.key], there[p.replaces] = true, true
		if s := l[p.key]; s == nil || now.Sub(s.at) >= logRepeatInterval {
			l[p.key] = &loggedProblem{now, p.summary, true}
			level := slog.LevelError
			if cmp.Or(p.severity, problems.Critical) != problems.Critical {
				level = slog.LevelWarn
			}
			next, _ := shell.ReadStep(p.next)
			logger.Log(context.Background(), level, p.summary, slog.String("next", next))
		}
	}
	for key, s := range l {
		if s.isOpen && !there[key] {
			s.isOpen = false
			logger.Info("problem solved", slog.String("problem", s.summary))
		}
	}
	maps.DeleteFunc(l, func(key string, s *loggedProblem) bool { return !there[key] && now.Sub(s.at) >= logRepeatInterval })
}
