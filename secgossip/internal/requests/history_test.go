package requests

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// readHistory fetches the whole log of another member and passes it to take.
func (n *node) readHistory(t *testing.T, from *node, take func(items [][]byte, expired bool) error) error {
	request := wire.HistoryRequest{StartTime: time.Now(), Summary: wire.Summary{LastOrigin: [8]byte{0xff}}}
	return n.Service.History(t.Context(), from.peer, request, take)
}

func TestHistoryIsReadByStreamUntilItEnds(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		b.log = [][]byte{[]byte("one"), []byte("two"), []byte("three")}
		var got []string
		take := func(items [][]byte, expired bool) error {
			got = append(got, fmt.Sprintf("%s %t", items, expired))
			time.Sleep(frameTimeout - time.Second) // each frame has its own timeout
			return nil
		}
		if err := a.readHistory(t, b, take); err != nil {
			t.Error(err)
		}
		if want := []string{"[one] true", "[two] false", "[three] false"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		stop := errors.New("enough")
		if err := a.readHistory(t, b, func([][]byte, bool) error { return stop }); !errors.Is(err, stop) {
			t.Errorf("got %v, want what take returned", err)
		}
	})
}

// Threat C10: a member can have only one history request served at a time.
func TestMemberReadsOneHistoryAtATime(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		b.log, b.eventDelay = [][]byte{[]byte("one")}, time.Second
		results := make(chan error)
		for range 2 {
			go func() { results <- a.readHistory(t, b, func([][]byte, bool) error { return nil }) }()
		}
		var refusal wire.Refusal
		if err := <-results; !errors.As(err, &refusal) || refusal.Code != wire.RefusedBusy {
			t.Errorf("one of two: got %v, want a refusal", err)
		}
		if err := <-results; err != nil {
			t.Errorf("the other: %v", err)
		}
		synctest.Wait() // until the slot is free
		if err := a.readHistory(t, b, func([][]byte, bool) error { return nil }); err != nil {
			t.Errorf("after that: %v", err)
		}
	})
}
