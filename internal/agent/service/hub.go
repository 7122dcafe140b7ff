package service

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/limit/pace"
)

// Hub distributes event records to all open streams without blocking. If a client reads too slowly, its
// oldest records are dropped and it receives their count.
type Hub struct {
	mu          sync.Mutex
	subscribers map[*Subscriber]struct{}
	history     history
}

// Subscriber is the record queue of one open stream.
type Subscriber struct {
	filters []handler.Filter // if empty, all records match
	wake    chan struct{}
	history []*secgossipv1.EventRecord // records from before the stream was opened

	hasHistory bool // the client has asked for the history

	mu             sync.Mutex
	pendingRecords []sizedRecord
	size           int // total size of the pending records in bytes
	droppedRecords uint64
}

// sizedRecord holds an event record and its encoded size in bytes.
type sizedRecord struct {
	*secgossipv1.EventRecord
	size int
}

const (
	// maxPending limits the number of queued records per stream. That is almost one second of events at the
	// agent's highest rate.
	maxPending = 4096

	// maxPendingSize limits the queued records per stream in bytes. A change of all members can take up to 20
	// MiB (4,096 members with 4 KiB of tags each).
	maxPendingSize = 32 << 20

	// maxBatchSize limits the records in one message in bytes, because clients of release 0.1 accept at most
	// 4 MiB.
	maxBatchSize = 2 << 20
)

// maxSubscribers is the maximum number of open event streams per agent.
const maxSubscribers = 64

// NewHub returns a hub without streams.
func NewHub() *Hub {
	h := &Hub{subscribers: make(map[*Subscriber]struct{})}
	h.history.hosts.latest = make(map[string]*secgossipv1.EventRecord)
	return h
}

// Subscribe opens a stream for the records that match filters. It returns false if too many streams are open.
func (h *Hub) Subscribe(filters []handler.Filter, withHistory bool) (*Subscriber, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.subscribers) >= maxSubscribers {
		return nil, false
	}
	s := &Subscriber{filters: filters, hasHistory: withHistory, wake: make(chan struct{}, 1)}
	if withHistory {
		s.history = h.history.listRecords(filters, time.Now())
	}
	h.subscribers[s] = struct{}{}
	return s, true
}

func (h *Hub) unsubscribe(s *Subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.subscribers, s)
}

// publishRecord queues record for every stream whose filters match the kind and name of e.
func (h *Hub) publishRecord(e handler.Event, record *secgossipv1.EventRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	changes := h.history.addRecord(record)
	sized := sizedRecord{EventRecord: record}
	for s := range h.subscribers {
		if !matchesFilters(s.filters, e) {
			continue
		}
		if s.hasHistory && (len(changes) > 0 || isHostChange(e.Kind)) {
			for _, change := range changes { // the stream continues the history
				s.enqueueRecord(sizedRecord{change, proto.Size(change)})
			}
			continue
		}
		if sized.size == 0 {
			sized.size = proto.Size(record)
		}
		s.enqueueRecord(sized)
	}
}

// hasResponder reports whether an open stream has an explicit query filter that matches name, so that its
// client may respond. Streams of all events do not count, because a client that only watches would delay the
// end of every query.
func (h *Hub) hasResponder(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	query := handler.Event{Kind: handler.KindQuery, Name: name}
	for s := range h.subscribers {
		for _, f := range s.filters {
			if f.Kind == handler.KindQuery && matchesFilters([]handler.Filter{f}, query) {
				return true
			}
		}
	}
	return false
}

func matchesFilters(filters []handler.Filter, e handler.Event) bool {
	return len(filters) == 0 || handler.Spec{Filters: filters}.Matches(e)
}

func (s *Subscriber) enqueueRecord(record sizedRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pendingRecords) >= maxPending || len(s.pendingRecords) > 0 && s.size+record.size > maxPendingSize {
		s.size -= s.pendingRecords[0].size
		s.pendingRecords[0] = sizedRecord{} // lets the garbage collector free the record
		s.pendingRecords = s.pendingRecords[1:]
		s.droppedRecords++
	}
	s.size += record.size
	s.pendingRecords = append(s.pendingRecords, record)
	pace.WakeLoop(s.wake)
}

// Take removes and returns as many queued records as fit into one message, and the number of records dropped
// before them. If records remain, it wakes the subscriber again.
func (s *Subscriber) Take() ([]*secgossipv1.EventRecord, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var records []*secgossipv1.EventRecord
	size := 0
	for _, next := range s.pendingRecords {
		size += next.size
		if size > maxBatchSize && len(records) > 0 {
			break
		}
		records = append(records, next.EventRecord)
		s.size -= next.size
	}
	dropped := s.droppedRecords
	clear(s.pendingRecords[:len(records)]) // lets the garbage collector free sent records
	s.pendingRecords, s.droppedRecords = s.pendingRecords[len(records):], 0
	if len(s.pendingRecords) == 0 {
		s.pendingRecords = nil
		select {
		case <-s.wake: // discard the signal for the records just taken
		default:
		}
		return records, dropped
	}
	pace.WakeLoop(s.wake)
	return records, dropped
}
