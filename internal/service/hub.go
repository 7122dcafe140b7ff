package service

import (
	"sync"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
)

// Hub passes records of what happens on to all open streams. It never waits for one: a
// client that reads too slowly loses the oldest records and is told how many.
type Hub struct {
	mu          sync.Mutex
	subscribers map[*Subscriber]struct{}
}

// Subscriber is one open stream.
type Subscriber struct {
	filters []handler.Filter // none: all records
	wake    chan struct{}

	mu      sync.Mutex
	pending []sizedRecord
	size    int // of all in pending
	dropped uint64
}

// sizedRecord is a record and how many bytes it has in a message.
type sizedRecord struct {
	*secgossipv1.EventRecord
	size int
}

const (
	// maxPending bounds the records that wait for a slow reader: those of most of a second,
	// when as many events come as an agent can carry.
	maxPending = 4096

	// maxPendingSize bounds them in bytes. When all members change at once, their records have up to
	// 20 MiB: 4,096 members with 4 KiB of tags each.
	maxPendingSize = 32 << 20

	// maxBatchSize bounds the records of one message in bytes: clients of release 0.1 accept 4 MiB.
	maxBatchSize = 2 << 20
)

// maxSubscribers bounds the streams of one agent.
const maxSubscribers = 64

// NewHub returns a hub without streams.
func NewHub() *Hub { return &Hub{subscribers: make(map[*Subscriber]struct{})} }

// Subscribe opens a stream. It reports false when there are too many.
func (h *Hub) Subscribe(filters []handler.Filter) (*Subscriber, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.subscribers) >= maxSubscribers {
		return nil, false
	}
	s := &Subscriber{filters: filters, wake: make(chan struct{}, 1)}
	h.subscribers[s] = struct{}{}
	return s, true
}

func (h *Hub) unsubscribe(s *Subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.subscribers, s)
}

// publishRecord gives a record to every stream whose filters match the kind and name of e.
func (h *Hub) publishRecord(e handler.Event, record *secgossipv1.EventRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	sized := sizedRecord{EventRecord: record}
	for s := range h.subscribers {
		if !matchesFilters(s.filters, e) {
			continue
		}
		if sized.size == 0 {
			sized.size = proto.Size(record)
		}
		s.add(sized)
	}
}

// hasResponder reports whether the client of an open stream may answer a query of this name,
// which it shows by a filter for queries. A stream of everything does not count: watching
// would otherwise hold up every query.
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

func (s *Subscriber) add(record sizedRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pending) >= maxPending || len(s.pending) > 0 && s.size+record.size > maxPendingSize {
		s.size -= s.pending[0].size
		s.pending[0] = sizedRecord{} // frees the record
		s.pending = s.pending[1:]
		s.dropped++
	}
	s.size += record.size
	s.pending = append(s.pending, record)
	s.wakeLocked()
}

func (s *Subscriber) wakeLocked() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Take returns the records that wait, as many as fit one message, and how many were lost
// before them. If some are left, the subscriber is woken again.
func (s *Subscriber) Take() ([]*secgossipv1.EventRecord, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var records []*secgossipv1.EventRecord
	size := 0
	for _, next := range s.pending {
		if size += next.size; size > maxBatchSize && len(records) > 0 {
			break
		}
		records = append(records, next.EventRecord)
		s.size -= next.size
	}
	dropped := s.dropped
	clear(s.pending[:len(records)]) // frees them once they are sent
	s.pending, s.dropped = s.pending[len(records):], 0
	if len(s.pending) == 0 {
		s.pending = nil
		select {
		case <-s.wake: // for what is taken now
		default:
		}
		return records, dropped
	}
	s.wakeLocked()
	return records, dropped
}
