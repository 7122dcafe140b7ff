package events

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

const (
	// KeepMissed is how long missed events are listed: over a weekend.
	KeepMissed = 3 * 24 * time.Hour

	// maxMissed bounds the entries of the list, one for each name and for each origin. Beyond it the oldest goes.
	maxMissed = 64
)

// isSupersededBy reports whether an event was fired after all those that were missed. An earlier one may be delivered again
// after a restart.
func isSupersededBy(one persist.Missed, by Event) bool {
	return one.Name == by.Name && one.LTime < by.LTime
}

// missedList lists what was missed. The zero value is ready.
type missedList struct {
	count      atomic.Uint64 // since the start
	hasEntries atomic.Bool   // the list is not empty: who delivers events need not lock it otherwise

	mu   sync.Mutex
	list []persist.Missed // the latest last
}

// add puts events into the entry that they belong to, and makes that the latest.
func (m *missedList) add(one persist.Missed) {
	m.count.Add(one.Count)
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.list, func(e persist.Missed) bool { return e.Name == one.Name && (e.Name != "" || e.Origin == one.Origin) }); i >= 0 {
		before := m.list[i]
		one.Count += before.Count
		one.LTime = max(one.LTime, before.LTime)
		if before.Issued.After(one.Issued) {
			one.Issued, one.Principal, one.Origin = before.Issued, before.Principal, before.Origin
		}
		one.IDs = slices.Concat(before.IDs, one.IDs)
		one.IDs = one.IDs[max(0, len(one.IDs)-persist.MaxMissedIDs):]
		m.list = slices.Delete(m.list, i, i+1)
	}
	m.list = append(m.list, one)
	if len(m.list) > maxMissed {
		m.list = slices.Delete(m.list, 0, 1)
	}
	m.hasEntries.Store(true)
}

// remove takes entries out of the list, and reports whether there were any.
func (m *missedList) remove(over func(persist.Missed) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := len(m.list)
	m.list = slices.DeleteFunc(m.list, over)
	m.hasEntries.Store(len(m.list) > 0)
	return len(m.list) < before
}

// Missed lists the events that this node should have delivered and did not, the latest last. An entry ends when an
// event of that name is delivered, and after KeepMissed.
func (b *Bus) Missed() []persist.Missed {
	now := b.config.Now()
	b.missed.remove(func(one persist.Missed) bool { return now.Sub(one.Noted) >= KeepMissed })
	b.missed.mu.Lock()
	defer b.missed.mu.Unlock()
	return slices.Clone(b.missed.list)
}

// recordMissed notes that an event for this node has expired undelivered, unless nothing here is for it.
func (b *Bus) recordMissed(event Event) {
	for _, one := range event.Each() {
		if b.config.OnMissed != nil && !b.config.OnMissed(one) {
			continue
		}
		b.missed.add(persist.Missed{Name: one.Name, Principal: one.Principal, Origin: one.Origin, Count: 1, Issued: one.Issued, Noted: b.config.Now(), LTime: one.LTime, IDs: [][16]byte{one.ID}})
		b.SaveSoon()
		b.logger.Debug("event missed", slog.String("event", one.Name), slog.String("principal", one.Principal))
	}
}

// recordLost notes that no member had these events of an origin any more.
func (b *Bus) recordLost(lost lostEvents) {
	name := b.origins.originName(lost.origin)
	now := b.config.Now()
	b.missed.add(persist.Missed{Origin: cmp.Or(name, "a host that is gone"), Count: lost.count, Issued: now, Noted: now})
	b.SaveSoon()
	b.logger.Warn("events missing: no member had them", slog.String("node", name), slog.Uint64("count", lost.count))
}
