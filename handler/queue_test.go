package handler

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestFullQueueDropsTheOldestAndCounts(t *testing.T) {
	const most = 64
	dropped := 0
	q := newQueue(most, func(Event) { dropped++ })
	overflows := 0
	for i := range most + 10 {
		if q.pushEvent(Event{LTime: uint64(i)}) {
			overflows++
		}
	}
	if waiting, _ := q.length(); waiting != most || dropped != 10 {
		t.Errorf("waiting %d, dropped %d, want %d and 10", waiting, dropped, most)
	}
	if overflows != 1 {
		t.Errorf("one overflow was reported %d times", overflows)
	}
	for i := range most {
		e, ok := q.pop(t.Context())
		if !ok || e.LTime != uint64(i+10) {
			t.Fatalf("event %d is %d, %v, want %d", i, e.LTime, ok, i+10)
		}
	}
	for range most {
		q.pushEvent(Event{})
	}
	if !q.pushEvent(Event{}) {
		t.Error("the second overflow was not reported")
	}
}

// The total payload size is limited even if the number of events is below its limit.
func TestQueueOfLargePayloadsIsBounded(t *testing.T) {
	const size, most = 100, 10
	dropped := 0
	q := newQueue(size, func(Event) { dropped++ })
	q.maxBytes = most << 10
	for i := range size {
		q.pushEvent(Event{LTime: uint64(i), Payload: make([]byte, 1<<10)})
	}
	if waiting, overflowing := q.length(); waiting != most || dropped != size-most || !overflowing ||
		q.payloadBytes != q.maxBytes {
		t.Errorf("%d events of %d bytes wait, %d dropped; want %d and the others dropped", waiting, q.payloadBytes,
			dropped, most)
	}
	if e, ok := q.takeOldest(); !ok || e.LTime != size-most {
		t.Errorf("the oldest is event %d, want %d", e.LTime, size-most)
	}
}

// Payloads over the memory limit are stored on disk and come back unchanged.
func TestPayloadsThatAreTooManyForMemoryWaitOnDisk(t *testing.T) {
	const most = 40
	folder := t.TempDir()
	q := newQueue(most, func(Event) {})
	q.spill = &spill{folder: folder}
	payload := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1<<20) }
	for i := range most + 3 {
		q.pushEvent(Event{LTime: uint64(i), Payload: payload(i)})
	}
	if q.memoryBytes > maxPayloadInMemory || q.payloadBytes != most<<20 {
		t.Errorf("%d bytes are in memory, %d wait; want at most %d, and %d", q.memoryBytes, q.payloadBytes,
			maxPayloadInMemory, most<<20)
	}
	if names, err := os.ReadDir(folder); err != nil || len(names) > 0 {
		t.Errorf("the file has a name: %v (%v)", names, err)
	}
	for i := 3; i < most+3; i++ {
		if e, ok := q.takeOldest(); !ok || e.LTime != uint64(i) || !bytes.Equal(e.Payload, payload(i)) {
			t.Fatalf("got event %d with %d bytes, want event %d as it was", e.LTime, len(e.Payload), i)
		}
	}
	if q.memoryBytes != 0 || q.payloadBytes != 0 || q.spill.currentFile != nil {
		t.Errorf("%d and %d bytes are counted, file %v; want none", q.memoryBytes, q.payloadBytes, q.spill.currentFile)
	}
}

func TestPayloadsStayInMemoryIfSpillingFails(t *testing.T) {
	q := newQueue(40, func(Event) {})
	q.spill = &spill{folder: filepath.Join(t.TempDir(), "absent")}
	for i := range 20 {
		q.pushEvent(Event{Payload: bytes.Repeat([]byte{byte(i)}, 1<<20)})
	}
	for i := range 20 {
		if e, ok := q.takeOldest(); !ok || len(e.Payload) != 1<<20 || e.Payload[0] != byte(i) {
			t.Fatalf("event %d has %d bytes", i, len(e.Payload))
		}
	}
}

func TestQueueReleasesThePayloadOfATakenEvent(t *testing.T) {
	q := newQueue(2, func(Event) {})
	q.pushEvent(Event{Payload: make([]byte, 1<<20)})
	held := q.events
	q.pop(t.Context())
	if held[0] != nil {
		t.Error("a payload is kept after its event was handed out")
	}
}

// Two goroutines may wait for events, but one token wakes only one of them.
func TestTakingAnEventWakesTheNextWorker(t *testing.T) {
	q := newQueue(2, func(Event) {})
	q.pushEvent(Event{})
	q.pushEvent(Event{})
	<-q.readyCh
	q.takeOldest()
	if len(q.readyCh) != 1 {
		t.Error("an event waits, but no wakeup is pending")
	}
}

func TestPopReturnsNothingAfterCancellation(t *testing.T) {
	q := newQueue(2, func(Event) {})
	ctx, cancel := context.WithCancel(t.Context())
	waiting := make(chan bool)
	go func() {
		_, ok := q.pop(ctx)
		waiting <- ok
	}()
	cancel()
	if <-waiting {
		t.Error("pop returned an event from an empty queue")
	}
	q.pushEvent(Event{})
	if _, ok := q.pop(ctx); ok {
		t.Error("pop returned an event after the end")
	}
}

// The Engine must not look idle while an event is between its queue and its run.
func TestTakenEventIsInProgressUntilFinished(t *testing.T) {
	r := new(Engine)
	w := &worker{queue: newQueue(2, func(Event) {}), config: Config{Logger: slog.New(slog.DiscardHandler)}}
	w.queue.inProgress, r.jobs = &r.inProgress, []*worker{w}
	w.queue.pushEvent(Event{})
	for step, want := range []bool{false, false, true} {
		if got := r.isIdle(); got != want {
			t.Errorf("after %d steps it is idle: %t, want %t", step, got, want)
		}
		switch step {
		case 0:
			w.queue.takeOldest()
		case 1:
			w.queue.finishEvent(Event{})
		}
	}
}
