package events

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// countingTransport counts the packets that are sent.
type countingTransport struct {
	Transport
	count atomic.Int32
}

// Send implements Transport.
func (s *countingTransport) Send(*guard.Peer, wire.PacketType, []byte) error {
	s.count.Add(1)
	return nil
}

// An idle node need not send an unchanged summary every second.
func TestSummariesAreRareUntilAnEventArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		b := newTestBus(ctx, "a")
		journal, err := persist.OpenJournal("", pki.ClusterID{}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Open(journal); err != nil {
			t.Fatal(err)
		}
		sent := new(countingTransport)
		b.transport = sent
		b.tasks.Go(b.repairLoop)
		within := func(d time.Duration) int32 {
			before := sent.count.Load()
			synctest.Sleep(d)
			return sent.count.Load() - before
		}
		time.Sleep(quietAfter + quietInterval/2)
		for range 2 {
			if n := within(time.Minute); n != int32(time.Minute/quietInterval) {
				t.Errorf("%d summaries in a quiet minute, want one every %v", n, quietInterval)
			}
			put(b.store, 1, 1, 1, time.Now())
			if n := within(quietAfter); n < int32(quietAfter/summaryInterval)-1 {
				t.Errorf("%d summaries in the minute after an event, want one every %v", n, summaryInterval)
			}
			time.Sleep(quietInterval / 2) // avoid a summary exactly at the boundary of a minute
		}
		cancel()
		b.tasks.Wait()
	})
}

// Threat C10: the rate limits apply only after these queues.
func TestFloodOfOneMemberLeavesRoomForSummariesAndReceipts(t *testing.T) {
	b := newTestBus(t.Context())
	countDropsAfter := func(sender pki.Name, packets int) [2]uint64 {
		from := &guard.Peer{Name: sender}
		for range packets {
			err := errors.Join(b.ReceiveSummary(from, wire.PacketSummary, make([]byte, 16)),
				b.ReceiveReceipt(from, wire.PacketReceipt, make([]byte, wire.ReceiptSize)))
			if err != nil {
				t.Fatal(err)
			}
		}
		return [2]uint64{b.counts.summariesDropped.Load(), b.counts.receiptsDropped.Load()}
	}
	before := countDropsAfter("liar", 2*receiptQueueSize)
	if after := countDropsAfter("honest", 10); after != before || before[0] == 0 || before[1] == 0 {
		t.Errorf("dropped summaries and receipts: %v after the flood, then %v, want only drops of the flood",
			before, after)
	}
}
