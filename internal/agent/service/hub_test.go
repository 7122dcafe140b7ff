package service

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/secgossip"
)

// fireEvents publishes one user event for each number in [start, end), with the number as its name.
func fireEvents(h *Hub, start, end int) {
	for i := start; i < end; i++ {
		name := strconv.Itoa(i)
		h.publishRecord(handler.Event{Kind: handler.KindUser, Name: name}, &secgossipv1.EventRecord{
			Kind: &secgossipv1.EventRecord_User{User: &secgossipv1.UserEvent{Name: name}},
		})
	}
}

func names(records []*secgossipv1.EventRecord) []string {
	var all []string
	for _, r := range records {
		all = append(all, r.GetUser().GetName())
	}
	return all
}

func subscribe(t *testing.T, h *Hub, filters ...string) *Subscriber {
	t.Helper()
	parsed, err := parseFilters(filters)
	if err != nil {
		t.Fatal(err)
	}
	s, ok := h.Subscribe(parsed, false)
	if !ok {
		t.Fatal("no stream could be opened")
	}
	return s
}

func TestSlowStreamDropsOldestRecordsAndReportsCount(t *testing.T) {
	h := NewHub()
	slow, quick := subscribe(t, h), subscribe(t, h)
	const more = 10
	fireEvents(h, 0, maxPending)
	if got, dropped := quick.Take(); len(got) != maxPending || dropped != 0 {
		t.Errorf("the quick one got %d records and lost %d, want %d and 0", len(got), dropped, maxPending)
	}
	fireEvents(h, maxPending, maxPending+more)
	got, dropped := slow.Take()
	if len(got) != maxPending || dropped != more {
		t.Fatalf("got %d records, %d lost, want %d and %d", len(got), dropped, maxPending, more)
	}
	if first, last := names(got)[0], names(got)[maxPending-1]; first != "10" || last != strconv.Itoa(maxPending+more-1) {
		t.Errorf("got records %s to %s, want the newest", first, last)
	}
	if got, dropped := slow.Take(); len(got) != 0 || dropped != 0 {
		t.Errorf("after that: got %d records, %d lost, want none", len(got), dropped)
	}
	if got, dropped := quick.Take(); len(got) != more || dropped != 0 {
		t.Errorf("the quick one got %d records and lost %d, want %d and 0", len(got), dropped, more)
	}
}

func TestAStreamThatIsNeverReadStaysSmall(t *testing.T) {
	h := NewHub()
	s := subscribe(t, h)
	fireEvents(h, 0, 20*maxPending)
	if len(s.pendingRecords) != maxPending || cap(s.pendingRecords) > 4*maxPending {
		t.Errorf("holds %d records in room for %d, want %d", len(s.pendingRecords), cap(s.pendingRecords), maxPending)
	}
	if len(s.wake) != 1 {
		t.Errorf("it is to be woken %d times, want 1", len(s.wake))
	}
}

// Both the queue of an unread stream and each message are limited in bytes.
func TestLargePayloadsOfAStreamAreBounded(t *testing.T) {
	h := NewHub()
	s := subscribe(t, h)
	const events, most = 50, 1 << 20
	for i := range events {
		name := strconv.Itoa(i)
		h.publishRecord(handler.Event{Kind: handler.KindUser, Name: name}, &secgossipv1.EventRecord{
			Kind: &secgossipv1.EventRecord_User{User: &secgossipv1.UserEvent{Name: name, Payload: make([]byte, most-100)}},
		})
	}
	fireEvents(h, events, events+1)
	var got []string
	var lost uint64
	for range events {
		select {
		case <-s.wake:
		default:
			t.Fatalf("nobody is woken for what is left behind %q", got)
		}
		records, dropped := s.Take()
		if size := messageSize(records); size > maxBatchSize {
			t.Errorf("%d bytes are sent at once, want %d at most", size, maxBatchSize)
		}
		got, lost = append(got, names(records)...), lost+dropped
		if s.size == 0 {
			break
		}
	}
	const kept = maxPendingSize / most
	if len(got) != kept+1 || got[0] != strconv.Itoa(events-kept) || got[kept] != strconv.Itoa(events) || lost != events-kept {
		t.Errorf("got %q, and %d lost; want the last %d", got, lost, kept+1)
	}
	if len(s.wake) != 0 {
		t.Error("it is woken for nothing")
	}
}

// A message that is too large would make the client end its stream.
func TestMemberEventsFitTheirMessages(t *testing.T) {
	h := NewHub()
	s := subscribe(t, h)
	members := make([]secgossip.Member, 4096)
	for i := range members {
		members[i] = secgossip.Member{Name: strconv.Itoa(i), Tags: map[string]string{"about": strings.Repeat("x", 4000)}}
	}
	h.PublishMemberEvent(time.Now(), "member-update", members)
	got := 0
	for range members {
		records, dropped := s.Take()
		if len(records) == 0 {
			break
		}
		if size := messageSize(records); size > maxBatchSize || dropped > 0 {
			t.Errorf("%d bytes are sent at once, and %d records are lost; want %d at most, and none", size, dropped, maxBatchSize)
		}
		for _, r := range records {
			got += len(r.GetMember().GetMembers())
		}
	}
	if got != len(members) {
		t.Errorf("%d members were sent, want %d", got, len(members))
	}
}

func messageSize(records []*secgossipv1.EventRecord) int {
	return proto.Size(&secgossipv1.StreamEventsResponse{Records: records})
}

func TestStreamsAreBounded(t *testing.T) {
	h := NewHub()
	var all []*Subscriber
	for range maxSubscribers {
		all = append(all, subscribe(t, h))
	}
	if _, ok := h.Subscribe(nil, false); ok {
		t.Errorf("stream %d was opened", maxSubscribers+1)
	}
	h.unsubscribe(all[0])
	h.unsubscribe(all[0]) // the second call must not free another slot
	subscribe(t, h)
	if _, ok := h.Subscribe(nil, false); ok {
		t.Errorf("stream %d was opened", maxSubscribers+1)
	}
}

func TestStreamIsWokenOnlyForPendingRecords(t *testing.T) {
	h := NewHub()
	s := subscribe(t, h)
	fireEvents(h, 0, 1)
	<-s.wake
	fireEvents(h, 1, 2)
	if got, _ := s.Take(); len(got) != 2 || len(s.wake) != 0 {
		t.Errorf("got %d records, want 2, and is woken %d times for nothing", len(got), len(s.wake))
	}
	fireEvents(h, 2, 3)
	if len(s.wake) != 1 {
		t.Error("it is not woken for the next")
	}
}

func TestAClosedStreamGetsNothing(t *testing.T) {
	h := NewHub()
	s := subscribe(t, h)
	h.unsubscribe(s)
	fireEvents(h, 0, 1)
	if got, _ := s.Take(); len(got) != 0 {
		t.Errorf("got %q, want nothing", names(got))
	}
}

func TestStreamReceivesOnlyMatchingRecords(t *testing.T) {
	h := NewHub()
	for filter, want := range map[string]int{"": 3, "user": 3, "user:1": 1, "*": 3, "member-join": 0, "user:9": 0, "query": 0} {
		var s *Subscriber
		if filter == "" {
			s = subscribe(t, h)
		} else {
			s = subscribe(t, h, filter)
		}
		fireEvents(h, 0, 3)
		if got, _ := s.Take(); len(got) != want {
			t.Errorf("%q: got %q, want %d records", filter, names(got), want)
		}
		h.unsubscribe(s)
	}
}

func TestFiltersAreBounded(t *testing.T) {
	many := make([]string, 33)
	for i := range many {
		many[i] = "user"
	}
	for what, texts := range map[string][]string{
		"many": many, "long": {"user:" + string(make([]byte, 76))}, "none": {""}, "unknown": {"role:web"}, "one of two": {"user", "users"},
	} {
		if got, err := parseFilters(texts); err == nil {
			t.Errorf("%s: got %v, want an error", what, got)
		}
	}
	if got, err := parseFilters(many[:32]); err != nil || len(got) != 32 {
		t.Errorf("got %d filters, %v, want 32", len(got), err)
	}
}

func TestStreamsOpenAndCloseDuringPublishing(t *testing.T) {
	h := NewHub()
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() { fireEvents(h, 0, 200) })
		group.Go(func() {
			for range 50 {
				s, ok := h.Subscribe(nil, false)
				if !ok {
					t.Error("no stream could be opened")
					return
				}
				s.Take()
				h.unsubscribe(s)
			}
		})
	}
	group.Wait()
	if len(h.subscribers) != 0 {
		t.Errorf("%d streams are left, want none", len(h.subscribers))
	}
}
