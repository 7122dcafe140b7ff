package events

import (
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

const (
	// maxMissed is the maximum number of entries in the list of missed events. If the list is full, the
	// oldest entry is dropped.
	maxMissed = 1024

	// maxMissedPayloads is the maximum number of payloads of one name that have their own entry, so that a burst
	// displaces no other name. Further payloads share one entry.
	maxMissedPayloads = 128

	// maxCountedKeys limits missedList.countedKeys. Further events may count twice.
	maxCountedKeys = 4096

	// maxCoveredWork limits missedList.coveredUntil.
	maxCoveredWork = 4096
)

// missedWork identifies the events that have a name and a payload.
type missedWork struct {
	name   string
	digest string // SHA-256 of the payload; empty for any payload
}

func workOf(missed persist.MissedEvent) missedWork {
	return missedWork{name: missed.Name, digest: string(missed.Payload)}
}

// hashPayload returns the SHA-256 of the payload of an event, also if the payload travels separately.
func hashPayload(e Event) []byte {
	if e.Size == 0 {
		e.Digest = sha256.Sum256(e.Payload)
	}
	return e.Digest[:]
}

// missedList holds the missed events, with one entry for each name and payload. Events of unknown name have one entry
// per origin. The zero value is ready to use.
type missedList struct {
	count atomic.Uint64 // number of events missed in this run

	mu   sync.Mutex
	list []persist.MissedEvent // oldest entry first

	// countedKeys holds the missed events from the logs of members. The store has no numbers of a forgotten origin, so
	// a second log brings its events again.
	countedKeys map[persist.Key]bool

	// coveredUntil holds the highest Lamport time that cover has received. The node may notice a miss only after
	// a later event has done the work.
	coveredUntil map[missedWork]uint64
}

// markCounted records the key of a missed event, and reports whether it is new.
func (m *missedList) markCounted(key persist.Key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.countedKeys[key] {
		return false
	}
	if m.countedKeys == nil {
		m.countedKeys = make(map[persist.Key]bool)
	}
	if len(m.countedKeys) < maxCountedKeys {
		m.countedKeys[key] = true
	}
	return true
}

// addMissed merges missed events into their entry, and moves that entry to the end.
func (m *missedList) addMissed(missed persist.MissedEvent) {
	m.count.Add(missed.Count)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.findEntryLocked(missed) < 0 && m.countPayloadsLocked(missed.Name) >= maxMissedPayloads {
		missed.Payload = nil
	}
	if i := m.findEntryLocked(missed); i >= 0 {
		missed.Merge(m.list[i])
		m.list = slices.Delete(m.list, i, i+1)
	}
	m.list = append(m.list, missed)
	if len(m.list) > maxMissed {
		m.list = slices.Delete(m.list, 0, 1)
	}
}

// findEntryLocked returns the index of the entry to which missed belongs, or -1.
func (m *missedList) findEntryLocked(missed persist.MissedEvent) int {
	return slices.IndexFunc(m.list, func(e persist.MissedEvent) bool {
		return e.HasSameSubject(missed) && slices.Equal(e.Payload, missed.Payload)
	})
}

func (m *missedList) countPayloadsLocked(name string) (count int) {
	for _, e := range m.list {
		if e.Name == name && e.Payload != nil {
			count++
		}
	}
	return count
}

// findLTime returns the Lamport time of the latest missed event for work, or 0.
func (m *missedList) findLTime(work missedWork) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := m.findEntryLocked(persist.MissedEvent{Name: work.name, Payload: []byte(work.digest)}); i >= 0 {
		return m.list[i].LTime
	}
	return 0
}

// cover records that the events for work are no longer needed if they precede ltime. A restart may deliver an earlier
// event again, so later entries stay. cover reports whether it removed an entry.
func (m *missedList) cover(work missedWork, ltime uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.coveredUntil == nil || len(m.coveredUntil) >= maxCoveredWork {
		m.coveredUntil = make(map[missedWork]uint64)
	}
	m.coveredUntil[work] = max(m.coveredUntil[work], ltime)
	before := len(m.list)
	m.list = slices.DeleteFunc(m.list, func(e persist.MissedEvent) bool {
		return e.Name == work.name && m.isCoveredLocked(e)
	})
	return len(m.list) < before
}

func (m *missedList) isCoveredLocked(missed persist.MissedEvent) bool {
	return missed.LTime < max(m.coveredUntil[workOf(missed)], m.coveredUntil[missedWork{name: missed.Name}])
}

// listCurrent removes the entries that are covered or older than MissedEventRetention, and returns the other entries.
func (m *missedList) listCurrent(now time.Time) []persist.MissedEvent {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = slices.DeleteFunc(m.list, func(e persist.MissedEvent) bool {
		return now.Sub(e.NotedAt) >= MissedEventRetention || m.isCoveredLocked(e)
	})
	return slices.Clone(m.list)
}
