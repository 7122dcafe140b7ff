package problems

import (
	"bytes"
	"context"
	"crypto"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Exchange tells the other members the problems of this host, and knows those of the others.
type Exchange struct {
	config   Config
	received *slots.Queue[pki.Name, []byte] // health reports to verify

	mu     sync.Mutex
	own    ownReport
	others map[pki.Name]*report
}

// Config is what an Exchange needs of its node.
type Config struct {
	Name    pki.Name
	Signing crypto.Signer
	Cluster pki.ClusterID
	Boot    func() [wire.BootSize]byte // returns the boot nonce of this node
	Logger  *slog.Logger
	Roster  Roster
	Gossip  Gossip
}

// Roster holds the records of all nodes.
type Roster interface {
	Get(name pki.Name) *guard.Peer
	Revoked(p *guard.Peer) bool
}

// Gossip sends health reports to the members.
type Gossip interface {
	SpreadUntil(deadline time.Time, items ...[]byte) []byte
}

// ownReport is the latest report that this host has sent.
type ownReport struct {
	number uint64
	at     time.Time
	keys   string // of its problems: a report with others is sent at once
}

// report is the latest report of another host.
type report struct {
	boot          [wire.BootSize]byte
	number        uint64
	at            time.Time // when it was received
	lastForwarded time.Time // when a report of that host was last passed on
	list          []Problem
}

const (
	// repeatEvery is how often a host repeats its problems, for members that joined or missed a report.
	repeatEvery = 30 * time.Second

	// reportLifetime is how long a report counts: a host may miss three of them.
	reportLifetime = 4 * repeatEvery

	// gossipDuration is how long a report is passed on. In a cluster of thousands gossip takes a second or two.
	gossipDuration = 10 * time.Second

	// minForwardInterval limits how often reports of one host are passed on. A host has a new one every 5 s at most.
	minForwardInterval = 2 * time.Second

	// maxHosts is how many hosts with problems are known at a time. More reports say nothing that operators
	// need, and together they would take up the network of a large cluster.
	maxHosts = 64

	// maxReceived bounds the reports that wait to be verified.
	maxReceived = 64
)

// New returns an Exchange that knows no problem.
func New(config Config) *Exchange {
	return &Exchange{config: config, received: slots.NewQueue[pki.Name, []byte](maxReceived), others: make(map[pki.Name]*report)}
}

// Report tells the other members the problems of this host: at once if there are others than before, and
// repeatedly while there are any. Keys name the problems, whose texts may change. joined is when the latest member
// joined: a member that has joined since the last report does not know it.
func (e *Exchange) Report(keys []string, own []Problem, joined time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, names := time.Now(), strings.Join(keys, "\n")
	isKnown := now.Sub(e.own.at) < repeatEvery && !joined.After(e.own.at)
	if names == e.own.keys && (len(own) == 0 || isKnown) {
		return
	}
	e.own.keys, e.own.at = names, now
	e.own.number++
	r := wire.HealthReport{Name: string(e.config.Name), Boot: e.config.Boot(), Number: e.own.number}
	for _, p := range byUrgency(own) { // there may be no room for the last ones
		r.List = append(r.List, wire.HealthProblem{
			What: strings.ToValidUTF8(p.What, "?"), Next: strings.ToValidUTF8(p.Next, "?"),
			Severity: p.Severity.number(), Kind: p.Kind.number(), Seconds: uint32(now.Sub(p.Since) / time.Second),
		})
	}
	raw, err := wire.SignHealthReport(e.config.Signing, e.config.Cluster, r)
	if err != nil {
		e.config.Logger.Error("health report cannot be signed", slog.Any("error", err))
		return
	}
	e.config.Gossip.SpreadUntil(now.Add(gossipDuration), raw)
}

// ReceiveReports queues health reports from a packet of a member. Hosts repeat the reports that find no room.
func (e *Exchange) ReceiveReports(from *guard.Peer, _ wire.PacketType, items [][]byte) {
	for _, raw := range items {
		_ = e.received.Add(from.Name, bytes.Clone(raw))
	}
}

// Run verifies the reports of other hosts and passes them on, until ctx ends.
func (e *Exchange) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case sent := <-e.received.Waiting():
			if raw := e.received.Taken(sent); e.acceptReport(raw) {
				e.config.Gossip.SpreadUntil(time.Now().Add(gossipDuration), raw)
			}
		}
	}
}

// acceptReport takes in a report if it is newer than the one that is known of its host. It returns whether the report
// is to be passed on.
//
// The order comes from the start of the host and a number, not from clocks: a host whose clock is wrong must be
// able to say so. A member can repeat an old report of the same start only to a node that knows no later one,
// and it holds for two minutes then.
func (e *Exchange) acceptReport(raw []byte) bool {
	r, err := wire.ParseHealthReport(raw)
	if err != nil {
		return false
	}
	name := pki.Name(r.Name)
	p := e.config.Roster.Get(name)
	if p == nil || name == e.config.Name || p.Record.Boot != r.Boot || e.config.Roster.Revoked(p) {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.others[name]
	if before == nil || before.boot != r.Boot {
		before = new(report)
	}
	if r.Number <= before.number || r.Verify(p.Credential.SigningKey, e.config.Cluster) != nil {
		return false
	}
	if len(r.List) > 0 && len(before.list) == 0 && e.countLocked() >= maxHosts {
		return false
	}
	now := time.Now()
	latest := &report{boot: r.Boot, number: r.Number, at: now, lastForwarded: before.lastForwarded, list: listOf(r.HealthReport, now)}
	isDue := now.Sub(before.lastForwarded) >= minForwardInterval
	if isDue {
		latest.lastForwarded = now
	}
	e.others[name] = latest
	return isDue
}

// listOf returns the problems in a report of another host.
func listOf(r wire.HealthReport, now time.Time) (list []Problem) {
	nodes := []string{r.Name}
	for _, p := range r.List {
		list = append(list, Problem{
			Nodes: nodes, What: p.What, Next: p.Next, Severity: Severities[p.Severity-1], Kind: kindOf(p.Kind),
			Since: now.Add(-time.Duration(p.Seconds) * time.Second),
		})
	}
	if r.Omitted > 0 {
		list = append(list, Problem{Nodes: nodes, What: fmt.Sprintf("%d more problems", r.Omitted), Next: "`secgossip status` shows them", Severity: Warning, Kind: Other, Since: now})
	}
	return list
}

// countLocked returns how many other hosts have problems. It forgets reports that no longer count, but for their
// numbers, and hosts that the roster has forgotten.
func (e *Exchange) countLocked() (count int) {
	now := time.Now()
	maps.DeleteFunc(e.others, func(name pki.Name, r *report) bool {
		p := e.config.Roster.Get(name)
		if p == nil {
			return true
		}
		if p.Record.Boot != r.boot || now.Sub(r.at) >= reportLifetime || e.config.Roster.Revoked(p) {
			r.list = nil
		}
		if len(r.list) > 0 {
			count++
		}
		return false
	})
	return count
}

// Others returns the problems that the other hosts report.
func (e *Exchange) Others() (all []Problem) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.countLocked()
	for _, name := range slices.Sorted(maps.Keys(e.others)) {
		all = append(all, e.others[name].list...)
	}
	return all
}
