package queries

import (
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C10: one member cannot fill the queue of unverified packets.
func TestQueriesHaveBounds(t *testing.T) {
	x := New(t.Context(), new(sync.WaitGroup), Config{}) // not started, so the queue fills
	for i := range incomingQueueSize {
		x.Receive(&guard.Peer{Name: "b"}, wire.PacketQueries, [][]byte{{byte(i)}})
	}
	before := x.Counters()["queries_overflow"]
	x.Receive(&guard.Peer{Name: "d"}, wire.PacketQueries, [][]byte{{1}})
	if got := x.Counters()["queries_overflow"]; before == 0 || got != before {
		t.Errorf("%d packets of b were dropped, and %d of d; want some and none", before, got-before)
	}
}

// The host's clock was ahead when the agent created its journal, and was corrected later.
func TestQueriesCountWhenTheClockIsSetBack(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, _, _ *node) {
		journal, err := persist.OpenJournal("", pki.ClusterID{}, time.Now().Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		a.journal = journal
		if _, err := a.Ask(l.sign(1, a, nil), clientKey(1)); err != nil {
			t.Error(err)
		}
	})
}

// Threat C10: one client can use only its share of the accepted queries.
func TestQueriesOfOneClientLeaveRoomForOthers(t *testing.T) {
	x := New(t.Context(), new(sync.WaitGroup), Config{})
	remember := func(client byte, number int) bool {
		return x.trackQuery(&acceptedQuery{query: Query{ID: ID{client, byte(number), byte(number >> 8)}, ClientKey: [32]byte{client}}})
	}
	for i := range maxAccepted {
		if got, want := remember(1, i), i < maxAcceptedPerClient; got != want {
			t.Fatalf("query %d of one client is remembered: %t", i, got)
		}
	}
	if !remember(2, 1) {
		t.Error("another client's is not remembered")
	}
	for _, h := range x.acceptedQueries {
		x.forgetQuery(h)
	}
	if left := x.clients.InUse(); left != 0 {
		t.Errorf("%d queries are counted, and none is remembered", left)
	}
}
