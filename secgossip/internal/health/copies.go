package health

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// copyDetector finds identities that two hosts use: a home or a virtual machine was copied. Each of the
// two signs a later record than the other's as soon as it hears of that. So everybody, the two
// included, sees one start of the node replace the other and come back, or hears of the other one when the
// first has signed again. An honest node goes back to an earlier start only if its clock was set back between
// the two and a record of the earlier one comes late: once, and once more when it overtakes that. The zero
// value is ready.
type copyDetector struct {
	mu  sync.Mutex
	all map[pki.Name]*runHistory // of nodes that have started again, so there are no more than those
}

// runHistory are the last two starts of a node.
type runHistory struct {
	formerBoot   [wire.BootSize]byte // the one before the latest
	returns      int                 // how often the node went back to that, each time within copyFor
	lastReturn   time.Time           // when it last did
	lastEvidence time.Time           // when there last was a sign that both run; zero: never
	addresses    [2]netip.AddrPort   // where the two say that they are
}

// copyReportTime is how long after the last sign of a copy it counts as there. While both run, one
// overtakes the other whenever a stream tells it, so twice a minute or so.
const copyReportTime = 3 * time.Minute

// copyFanout is how many members are told of a copy by each that comes to know of it. With each telling eight,
// all but one in thousands hear it at once.
const copyFanout = 8

// NoteRecord hears of each new record of a node; before is nil for a new node. It runs before packets for the node
// go to where the new record has it.
//
// Threat C15: records spread by streams, so it would take a minute until a large cluster knows of a copy.
func (m *Monitor) NoteRecord(before, now *guard.Peer) {
	if before == nil || before.Record.Boot == now.Record.Boot || before.Key() != now.Key() {
		return
	}
	if before.Record.Endpoints[0] != now.Record.Endpoints[0] {
		m.config.Transport.Show(before, now.Raw) // if it still runs there, it signs a later one
	}
	if m.copies.noteRun(before, now, now.IsAhead(m.config.Now())) {
		m.spreadCopyEvidence(before, now)
	}
}

// NoteConcurrentRun hears that a node has signed a record of another start than the one that is known, while that ran.
func (m *Monitor) NoteConcurrentRun(held, other *guard.Peer) {
	if held.Key() == other.Key() && m.copies.noteCopy(held, other) {
		m.spreadCopyEvidence(other, held)
	}
}

func (m *Monitor) spreadCopyEvidence(earlier, later *guard.Peer) {
	for _, p := range m.config.Members.Random(copyFanout) {
		m.config.Transport.Show(p, earlier.Raw, later.Raw)
	}
}

// minReturns is how often a node goes back to an earlier start until that is a sign of a copy, if its records
// are ahead of the time.
const minReturns = 3

// noteRun takes in another start of a node. It reports whether that is the first sign of a copy.
func (c *copyDetector) noteRun(before, now *guard.Peer, ahead bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.historyLocked(now.Name)
	back := s.formerBoot == now.Record.Boot
	s.formerBoot = before.Record.Boot
	if !back {
		return false
	}
	if time.Since(s.lastReturn) > copyReportTime {
		s.returns = 0
	}
	s.returns++
	s.lastReturn = time.Now()
	return (!ahead || s.returns >= minReturns) && s.noteEvidence(before, now)
}

// noteCopy takes in two starts that run at once. It reports whether that is the first sign of it.
func (c *copyDetector) noteCopy(one, other *guard.Peer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.historyLocked(one.Name).noteEvidence(one, other)
}

func (c *copyDetector) historyLocked(name pki.Name) *runHistory {
	if c.all[name] == nil {
		if c.all == nil {
			c.all = make(map[pki.Name]*runHistory)
		}
		c.all[name] = new(runHistory)
	}
	return c.all[name]
}

func (s *runHistory) noteEvidence(one, other *guard.Peer) (first bool) {
	first = time.Since(s.lastEvidence) > copyReportTime
	s.lastEvidence = time.Now()
	s.addresses = [2]netip.AddrPort{one.Record.Endpoints[0], other.Record.Endpoints[0]}
	return first
}

// lastEvidenceOf returns when there last was a sign of a copy of a node. Zero: never.
func (c *copyDetector) lastEvidenceOf(name pki.Name) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.all[name]; s != nil {
		return s.lastEvidence
	}
	return time.Time{}
}

// copyProblems names the copies that run now. It forgets nodes that the roster has forgotten.
func (c *copyDetector) copyProblems(roster Roster) []problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.all, func(name pki.Name, _ *runHistory) bool { return roster.Get(name) == nil })
	var all []problem
	for name, s := range c.all {
		if time.Since(s.lastEvidence) > copyReportTime {
			continue
		}
		slices.SortFunc(s.addresses[:], netip.AddrPort.Compare)
		where := fmt.Sprintf("at %s and at %s", s.addresses[0], s.addresses[1])
		if s.addresses[0] == s.addresses[1] {
			where = fmt.Sprintf("which both say that they are at %s", s.addresses[0])
		}
		all = append(all, problem{
			key:     "copy of " + string(name),
			summary: fmt.Sprintf("two hosts run as node %s, %s: one is a copy of the other", name, where),
			cause:   "a home, or the disk of a host, was copied with its identity",
			next:    "stop the agent of the copy, remove its home, and `secgossip enroll` it by another name, with a line of `secgossip invite NAME`",
		})
	}
	slices.SortFunc(all, func(a, b problem) int { return strings.Compare(a.key, b.key) })
	return all
}
