package health

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// copyDetector detects identities that two hosts use because a home folder or a virtual machine was copied.
// The zero value is ready to use.
//
// When either host receives the other's record, it signs a later record. Every node therefore sees the two
// runs alternate, or receives a record of one run while the other run is active. A single host returns to an
// earlier run only if its clock was set back and a record of that run arrives late. The present run then
// overtakes that record, which is another return.
type copyDetector struct {
	mu     sync.Mutex
	byNode map[pki.Name]*runHistory // only nodes that were seen with more than one run
}

// runHistory tracks how the records of a node switch between its last two runs.
type runHistory struct {
	formerBoot   [wire.BootSize]byte // boot nonce of the run before the latest run
	returns      int                 // number of returns to the former run, at most copyReportTime apart
	returnedBoot [wire.BootSize]byte // boot nonce of the run that returned last
	lastReturn   time.Time           // time of the last return to the former run
	lastEvidence time.Time           // when both runs were last seen active; zero if never
	addresses    [2]netip.AddrPort   // addresses that the two runs advertise
}

// copyReportTime is how long a copy is reported after the last evidence. While both hosts run, a sync
// produces new evidence about twice a minute.
const copyReportTime = 3 * time.Minute

// copyFanout is the number of members that each node notifies when it detects a copy. With eight, only about
// one member in thousands is missed.
const copyFanout = 8

// NoteRecord checks a new record of a node for a restart, and for evidence of a copy. before is nil for a new node.
// NoteRecord must be called before the transport switches to the address in the new record.
//
// Threat C15: NoteRecord sends the evidence to members directly, because syncs alone would need a minute in a
// large cluster.
func (m *Monitor) NoteRecord(before, current *guard.Peer) {
	if before == nil || before.Record.Boot == current.Record.Boot || before.Key() != current.Key() {
		return
	}
	m.lastRestart.Store(new(time.Now()))
	if !hasSameAddress(before, current) {
		m.config.Transport.SendRecords(before, current.Raw) // if the old run is still active, it signs a later record
	}
	if m.copies.noteRun(before, current, current.IsClockAhead(m.config.Now()) || hasSameAddress(before, current)) {
		m.spreadCopyEvidence(before, current)
	}
}

// NoteConcurrentRun records that two runs of a node have signed records at the same time.
func (m *Monitor) NoteConcurrentRun(known, other *guard.Peer) {
	if known.Key() == other.Key() && !hasSameAddress(known, other) && m.copies.noteCopy(known, other) {
		m.spreadCopyEvidence(other, known)
	}
}

// HasCopy reports whether there is recent evidence that two hosts use the identity of a node.
func (m *Monitor) HasCopy(name pki.Name) bool {
	return time.Since(m.copies.lastEvidenceOf(name)) <= copyReportTime
}

// ForgetCopies drops the evidence that a node has a copy.
func (m *Monitor) ForgetCopies(name pki.Name) {
	m.copies.mu.Lock()
	defer m.copies.mu.Unlock()
	delete(m.copies.byNode, name)
}

func hasSameAddress(a, b *guard.Peer) bool { return a.Record.Endpoints[0] == b.Record.Endpoints[0] }

func (m *Monitor) spreadCopyEvidence(earlier, later *guard.Peer) {
	for _, p := range m.config.Members.RandomPeers(copyFanout) {
		m.config.Transport.SendRecords(p, earlier.Raw, later.Raw)
	}
}

// minRunSwitchbacks is how often records must switch back to the previous run if a restart with a wrong clock can
// explain them. That applies to records with one address or a date in the future. Otherwise one switch back is enough.
// Members often hold two different records of an earlier run, its first and its last. These cause three switches back.
const minRunSwitchbacks = 4

// noteRun records that a node's record has switched to another run. It reports whether this is new evidence
// of a copy that was not being reported.
func (c *copyDetector) noteRun(before, current *guard.Peer, mayBeRestart bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.historyLocked(current.Name)
	back := s.formerBoot == current.Record.Boot
	s.formerBoot = before.Record.Boot
	if !back {
		return false
	}
	if time.Since(s.lastReturn) > copyReportTime {
		s.returns = 0
	}
	if s.returns == 0 || s.returnedBoot != current.Record.Boot { // one run may overtake many earlier runs in turn
		s.returns++
	}
	s.returnedBoot, s.lastReturn = current.Record.Boot, time.Now()
	return (!mayBeRestart || s.returns >= minRunSwitchbacks) && s.noteEvidence(before, current)
}

// noteCopy records that two runs of a node are active at once. It reports whether the copy is newly detected.
func (c *copyDetector) noteCopy(peer, other *guard.Peer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.historyLocked(peer.Name).noteEvidence(peer, other)
}

func (c *copyDetector) historyLocked(name pki.Name) *runHistory {
	if c.byNode[name] == nil {
		if c.byNode == nil {
			c.byNode = make(map[pki.Name]*runHistory)
		}
		c.byNode[name] = new(runHistory)
	}
	return c.byNode[name]
}

func (h *runHistory) noteEvidence(peer, other *guard.Peer) (first bool) {
	first = time.Since(h.lastEvidence) > copyReportTime
	h.lastEvidence = time.Now()
	h.addresses = [2]netip.AddrPort{peer.Record.Endpoints[0], other.Record.Endpoints[0]}
	return first
}

// lastEvidenceOf returns the time of the last evidence that a node has a copy, or the zero time.
func (c *copyDetector) lastEvidenceOf(name pki.Name) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.byNode[name]; s != nil {
		return s.lastEvidence
	}
	return time.Time{}
}

// copyProblems returns a problem for each node that currently has a copy. It also drops the history of nodes
// that are no longer in the roster.
func (c *copyDetector) copyProblems(roster Roster) []problem.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byNode, func(name pki.Name, _ *runHistory) bool { return roster.Get(name) == nil })
	var all []problem.Problem
	for name, s := range c.byNode {
		if time.Since(s.lastEvidence) > copyReportTime {
			continue
		}
		slices.SortFunc(s.addresses[:], netip.AddrPort.Compare)
		where := fmt.Sprintf("at %s and at %s", s.addresses[0], s.addresses[1])
		if s.addresses[0] == s.addresses[1] {
			where = fmt.Sprintf("which both advertise %s", s.addresses[0])
		}
		all = append(all, problem.NodeCopied.New(name, where))
	}
	slices.SortFunc(all, func(a, b problem.Problem) int { return strings.Compare(a.What, b.What) })
	return all
}

// impostorReportTime is how long a connection from an impostor is reported. It is long because an attacker
// needs only one connection for each gossip key.
const impostorReportTime = 24 * time.Hour

// impostorProblems returns a problem if another host has connected to a member with the keys of this node. It
// returns nil if that host runs an agent, because copyProblems reports such a host.
func (m *Monitor) impostorProblems() []problem.Problem {
	impostor := m.config.Transport.Acceptance().Impostor
	if time.Since(impostor.Time) > impostorReportTime ||
		impostor.Time.Sub(m.copies.lastEvidenceOf(m.config.Name)) < copyReportTime {
		return nil
	}
	return []problem.Problem{problem.KeysStolen.New(m.config.Name, impostor.Witness, impostor.Source)}
}
