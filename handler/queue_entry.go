package handler

import (
	"reflect"
	"time"

	"github.com/secgossip/secgossip/handler/internal/runlog"
)

// queuedEvent is an entry of a queue. A long queue consists of batches, so an entry holds only the fields that differ
// within a batch.
type queuedEvent struct {
	common *Event // the other fields; shared with the neighbouring entries

	name, id, target string
	ltime, sequence  uint64
	queuedAt         time.Time
	job              runlog.Ref
	payload          []byte
	onDisk           *diskPayload // replaces payload; usually nil
}

// newEntryLocked returns the entry for e. It shares the common fields with the last entry if it can.
func (q *queue) newEntryLocked(e Event) *queuedEvent {
	entry := &queuedEvent{
		name: e.Name, id: e.EventID, target: e.target, ltime: e.LTime, sequence: e.sequence, queuedAt: e.queuedAt,
		job: e.job, payload: e.Payload,
	}
	var empty queuedEvent
	entry.common = new(empty.completeEvent(e))
	if count := len(q.events); count > 0 && reflect.DeepEqual(entry.common, q.events[count-1].common) {
		entry.common = q.events[count-1].common
	}
	return entry
}

// restoreEvent returns the queued event, without a payload that is on disk.
func (entry *queuedEvent) restoreEvent() Event { return entry.completeEvent(*entry.common) }

// completeEvent returns e with the fields of the entry.
func (entry *queuedEvent) completeEvent(e Event) Event {
	e.Name, e.EventID, e.target = entry.name, entry.id, entry.target
	e.LTime, e.sequence, e.queuedAt = entry.ltime, entry.sequence, entry.queuedAt
	e.job, e.Payload = entry.job, entry.payload
	return e
}

func (entry *queuedEvent) queuedSize() int {
	if entry.onDisk != nil {
		return entry.onDisk.size
	}
	return len(entry.payload)
}
