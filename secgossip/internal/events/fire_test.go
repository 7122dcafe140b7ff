package events

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/local"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C10: if handlers are too slow, the node refuses events before they fill the disk.
func TestFullBacklogRefusesEvents(t *testing.T) {
	l, _ := openTestLog(t, "", time.Now())
	l.backlog.maxCount = 1
	if err := l.appendEvents([]loggedEvent{testEntry(0, time.Now().Add(time.Hour))}, journalSucceeds); err != nil {
		t.Fatal(err)
	}
	b := &Bus{log: l}
	if err := b.reserveRoomForEvent(Event{}, nil); !errors.Is(err, persist.ErrBusy) {
		t.Errorf("got %v, want persist.ErrBusy", err)
	}
}

// A client that gets ErrBusy fires the event again. So the refused event must never run.
func TestEventRefusedAsBusyIsNeverAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		b := newTestBus(ctx)
		b.config.WriteFailures, b.config.Replay = persist.NewWriteFailures(b.logger), true
		b.config.SigningKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		if err := b.Open(must(persist.OpenJournal("", b.config.State.Cluster, time.Now()))(t)); err != nil {
			t.Fatal(err)
		}
		raw := bytes.Repeat([]byte{1}, ed25519.PublicKeySize)
		if err := b.FireAll([][]byte{raw}, ed25519.PublicKey(raw))[0]; !errors.Is(err, persist.ErrBusy) {
			t.Errorf("got %v, want persist.ErrBusy", err)
		}
		b.acceptMu.Lock()
		b.tasks.Go(b.acceptLoop) // starts only after the client has given up
		time.Sleep(time.Minute)
		if got := b.journal.Len(); got != 0 {
			t.Errorf("%d events were accepted, want none", got)
		}
		cancel()
		b.tasks.Wait()
	})
}

// The relay would panic, because the event does not fit in a packet.
func TestTooLargeAnEventIsRefused(t *testing.T) {
	key := make(ed25519.PublicKey, ed25519.PublicKeySize)
	b := &Bus{config: Config{
		Self:     local.Self{Now: time.Now},
		Verifier: verifierFunc(func([]byte, time.Time) (Event, error) { return Event{}, nil }),
	}}
	if _, err := b.prepareArrival(make([]byte, wire.MaxEventRaw+1), nil, key); !errors.Is(err, persist.ErrTooLarge) {
		t.Errorf("got %v, want persist.ErrTooLarge", err)
	}
}

// A client that gets ErrBusy fires the refused events again, in order. So the node must not accept an event
// after a refused one.
func TestEventsAfterARefusedEventAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		b := newTestBus(ctx)
		b.config.Clocks = persist.NewClocks(persist.Folder{}, time.Now)
		b.config.Notices = make(chan func(), 10)
		b.config.Replay, b.config.SigningKey = true, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		b.config.Verifier = verifierFunc(func(raw []byte, now time.Time) (Event, error) {
			return Event{ID: [16]byte{raw[0]}, ClientKey: [32]byte{1}, Expires: now.Add(time.Minute)}, nil
		})
		if err := b.Open(must(persist.OpenJournal("", b.config.State.Cluster, time.Now()))(t)); err != nil {
			t.Fatal(err)
		}
		b.acceptMu.Lock()
		b.tasks.Go(func() {
			time.Sleep(acceptTimeout + time.Second) // the disk is slow
			b.acceptLoop()
		})
		key := ed25519.PublicKey(append([]byte{1}, make([]byte, ed25519.PublicKeySize-1)...))
		for i, err := range b.FireAll([][]byte{{1}, {2}, {3}}, key) {
			if !errors.Is(err, persist.ErrBusy) {
				t.Errorf("event %d: got %v, want %v", i, err, persist.ErrBusy)
			}
		}
		time.Sleep(time.Minute)
		if got := b.journal.Len(); got != 0 {
			t.Errorf("%d events were accepted, want none", got)
		}
		cancel()
		b.tasks.Wait()
	})
}

// The node withdraws events while acceptLoop claims others. The accepted events must not have a gap.
func TestEventsAreWithdrawnFromTheLastOneOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t.Context())
		all := make([]arrival, 5)
		for i := range all {
			all[i] = arrival{resultCh: make(chan error, 1), isClaimed: new(atomic.Bool)}
		}
		for i := range 2 { // the disk writes two events, and answers late
			all[i].claim()
			time.AfterFunc(acceptTimeout+time.Second, func() { all[i].resultCh <- nil })
		}
		problems := make([]error, len(all))
		b.awaitAll(all, problems)
		if want := []error{nil, nil, persist.ErrBusy, persist.ErrBusy, persist.ErrBusy}; !slices.Equal(problems, want) {
			t.Errorf("got %v, want %v", problems, want)
		}
	})
}
