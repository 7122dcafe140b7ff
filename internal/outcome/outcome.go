// Package outcome counts what handlers did for events, and answers queries about it.
package outcome

import (
	"errors"
	"fmt"
	"sync"

	"github.com/secgossip/secgossip/internal/cose"
)

// ID is that of an event.
type ID = [16]byte

// Outcome is what became of an event on one host.
type Outcome struct {
	_ struct{} `cbor:",toarray"`

	Waiting  uint32 // handlers whose runs for it have yet to end
	Runs     uint32 // that have ended
	Failures uint32 // of these

	// Handlers that will never run for it.
	Dropped uint32 // their queues were full
	Removed uint32 // a reload has removed them

	Missed uint32 // 1: the event expired before this host received it
}

const (
	// maxFinished is how many events are remembered after their handlers have ended.
	maxFinished = 4096
	// maxWaiting is how many more may wait for handlers. A node takes no more than 100,000 events
	// that handlers have not begun with.
	maxWaiting = 131_072
)

// Book has the outcomes of events: all that handlers have yet to do with, and the latest of the others. The zero
// value is ready.
type Book struct {
	mu           sync.Mutex
	entries      map[ID]entry
	finishedRing []ID // a ring of those that no handler has to do with any more
	oldestIndex  int  // where the oldest is, once it is full

	pendingEvents map[[16]byte]ID // events that no handler was looked for yet, by their keys
	pendingCounts map[ID]int      // how many of these have an id: two clients may choose the same
}

type entry struct {
	Outcome
	isInRing bool // it is in the ring
}

// Of returns the outcome of an event: nothing, if no handler of this host was for it or if it was
// long ago.
func (b *Book) Of(id ID) Outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.entries[id].Outcome
	if now == (Outcome{}) && b.pendingCounts[id] > 0 {
		now.Waiting = 1 // perhaps: it is not known yet
	}
	return now
}

// MarkPending notes an event that handlers may be for. Acknowledge ends that.
func (b *Book) MarkPending(key [16]byte, id ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pendingEvents == nil {
		b.pendingEvents, b.pendingCounts = make(map[[16]byte]ID), make(map[ID]int)
	}
	if _, again := b.pendingEvents[key]; !again {
		b.pendingEvents[key] = id
		b.pendingCounts[id]++
	}
}

// Acknowledge says that the outcome of these events is known as far as there is any.
func (b *Book) Acknowledge(keys ...[16]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range keys {
		id, ok := b.pendingEvents[key]
		if !ok {
			continue
		}
		delete(b.pendingEvents, key)
		if b.pendingCounts[id]--; b.pendingCounts[id] == 0 {
			delete(b.pendingCounts, id)
		}
	}
}

// Change has f change the outcome of an event, and returns what that is now.
func (b *Book) Change(id ID, f func(*Outcome)) Outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, known := b.entries[id]
	f(&now.Outcome)
	if !known && len(b.entries) >= maxFinished+maxWaiting {
		return now.Outcome
	}
	if b.entries == nil {
		b.entries = make(map[ID]entry)
	}
	if now.Waiting == 0 && !now.isInRing {
		now.isInRing = true
		b.finishLocked(id)
	}
	b.entries[id] = now
	return now.Outcome
}

// finishLocked puts an event into the ring, and forgets the oldest there.
func (b *Book) finishLocked(id ID) {
	if len(b.finishedRing) < maxFinished {
		b.finishedRing = append(b.finishedRing, id)
		return
	}
	oldest := b.finishedRing[b.oldestIndex]
	if entry := b.entries[oldest]; entry.Waiting > 0 { // a handler has to do with it again
		entry.isInRing = false
		b.entries[oldest] = entry
	} else {
		delete(b.entries, oldest)
	}
	b.finishedRing[b.oldestIndex] = id
	b.oldestIndex = (b.oldestIndex + 1) % maxFinished
}

// MinVersion is the minor version of the gossip protocol from which on nodes pass such a query on.
const MinVersion = 2

// MaxEvents is how many events one question is about: as many as fit its payload, with two ids for
// each.
const MaxEvents = maxIDs / 2

const maxIDs = 32

// An answer has three numbers for each id, and the first release refuses any other. So a host answers
// for two ids of an event: for its own with what has run, and for its opposite with what will never
// run. A host that does not know of the latter answers 0.

// invertID returns an id with all bits inverted.
func invertID(id ID) ID {
	for i := range id {
		id[i] ^= 0xff
	}
	return id
}

// answerEntry are the answer for one id.
type answerEntry [3]uint32

// Question is the payload of a query about events.
func Question(events []ID) []byte {
	var payload []byte
	for _, id := range events {
		other := invertID(id)
		payload = append(append(payload, id[:]...), other[:]...)
	}
	return payload
}

// Answer returns what this host says to a question.
func (b *Book) Answer(question []byte) ([]byte, error) {
	const size = len(ID{})
	if len(question) == 0 || len(question)%size != 0 || len(question) > maxIDs*size {
		return nil, fmt.Errorf("question of %d bytes: want 1 to %d ids of %d", len(question), maxIDs, size)
	}
	var all []answerEntry
	for ; len(question) > 0; question = question[size:] {
		id := ID(question[:size])
		now, never := b.Of(id), b.Of(invertID(id))
		if now == (Outcome{}) {
			all = append(all, answerEntry{never.Dropped, never.Removed, never.Missed})
		} else {
			all = append(all, answerEntry{now.Waiting, now.Runs, now.Failures})
		}
	}
	return cose.Marshal(all)
}

// Read returns what a host says about so many events, in the order in which it was asked.
func Read(answer []byte, events int) ([]Outcome, error) {
	var all []answerEntry
	if err := cose.Unmarshal(answer, &all); err != nil {
		return nil, err
	}
	if len(all) != 2*events {
		return nil, errors.New("an answer about other events")
	}
	outcomes := make([]Outcome, events)
	for i := range outcomes {
		ran, never := all[2*i], all[2*i+1]
		outcomes[i] = Outcome{Waiting: ran[0], Runs: ran[1], Failures: ran[2], Dropped: never[0], Removed: never[1], Missed: never[2]}
	}
	return outcomes, nil
}
