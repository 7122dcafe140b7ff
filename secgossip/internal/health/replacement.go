package health

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// replacement tracks the node that has taken over this node's name with a newer certificate.
type replacement struct {
	mu         sync.Mutex
	holder     *guard.Peer // the node that now has the name, or nil
	reportedAt time.Time   // when a member last sent the record of the holder
}

// ReplacedFile is the state file that holds the record of the node that has taken over this node's name.
const ReplacedFile = "replaced"

// replacedGrace is how long a reported replacement stays valid while other members still accept this node.
// These members may not have received the new record yet.
const replacedGrace = 10 * time.Minute

// NoteReplacement records that another node has this node's name, with a different key and a later certificate.
func (m *Monitor) NoteReplacement(by *guard.Peer) {
	r := &m.replacement
	r.mu.Lock()
	defer r.mu.Unlock()
	r.holder, r.reportedAt = by, time.Now()
}

// currentHolder returns the node that has taken over the name, or nil. acceptedAt is when a member last accepted
// this node. If that was after the report, currentHolder drops the report once replacedGrace has passed.
func (r *replacement) currentHolder(acceptedAt time.Time) *guard.Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.holder != nil && acceptedAt.After(r.reportedAt) && time.Since(r.reportedAt) > replacedGrace {
		r.holder = nil
	}
	return r.holder
}

// LoadReplacement reads the replacement record that an earlier run has stored. It verifies the record again, because
// this host may have the new identity by now, or the other certificate may have expired.
func (m *Monitor) LoadReplacement() error {
	return m.config.Files.Load(ReplacedFile, wire.MaxRecord, func(raw []byte) error {
		_, _ = m.config.Roster.Admit(raw, m.config.Now()) // calls NoteReplacement if the record still applies
		return nil
	})
}

// saveReplacement updates or removes ReplacedFile. The next call repeats a failed attempt.
func (m *Monitor) saveReplacement() {
	if by := m.replacement.currentHolder(m.config.Transport.Acceptance().LastAccepted); by != nil {
		_ = m.config.Files.Save(ReplacedFile, by.Raw, nil)
	} else if m.config.Files.IsInUse(ReplacedFile) {
		_ = m.config.Files.Remove(ReplacedFile)
	}
}
