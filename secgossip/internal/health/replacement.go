package health

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// replacement remembers which node has the name of this one, if that was issued again.
type replacement struct {
	mu         sync.Mutex
	holder     *guard.Peer // nil: nobody
	reportedAt time.Time   // when a member last said so
}

// ReplacedFile holds the record of that node, in the state folder.
const ReplacedFile = "replaced"

// replacedGrace is how long it counts that a member said so while others let this node in: those
// may not have heard of the new node yet.
const replacedGrace = 10 * time.Minute

// Replaced hears of a record with the name of this node and another key, issued later than ours.
func (m *Monitor) Replaced(by *guard.Peer) {
	r := &m.replacement
	r.mu.Lock()
	defer r.mu.Unlock()
	r.holder, r.reportedAt = by, time.Now()
}

// currentHolder returns who has the name. letIn is when a member last accepted this node.
func (r *replacement) currentHolder(letIn time.Time) *guard.Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.holder != nil && letIn.After(r.reportedAt) && time.Since(r.reportedAt) > replacedGrace {
		r.holder = nil
	}
	return r.holder
}

// Load reads whether an earlier run was told that its name was issued again. The record is
// verified again: the home may have the new identity by now, or the other one may have expired.
func (m *Monitor) Load() error {
	return m.config.State.Load(ReplacedFile, wire.MaxRecord, func(raw []byte) error {
		_, _ = m.config.Roster.Admit(raw, m.config.Now()) // which has Replaced called
		return nil
	})
}

// saveReplacement keeps for the next start who has the name. It returns whom the file names.
func (m *Monitor) saveReplacement(saved *guard.Peer) *guard.Peer {
	by := m.replacement.currentHolder(m.config.Transport.Standing().LetIn)
	if by == saved {
		return saved
	}
	var err error
	if by != nil {
		err = m.config.State.Write(ReplacedFile, by.Raw)
	} else {
		err = m.config.State.Remove(ReplacedFile)
	}
	m.config.Unwritten.Note(ReplacedFile, err)
	if err != nil {
		return saved
	}
	return by
}
