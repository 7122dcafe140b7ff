package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestPacketsOfAFormerBootNonceOpenInNeitherDirection(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		time.Sleep(time.Millisecond) // an arrival time of 0 would mean that no packet has arrived
		sealFor := func(from, to *node) []byte {
			return must(from.sessions.get(to.name).primarySender.Load().Seal(nil, wire.PacketReceipt, make([]byte, 16)))(t)
		}
		if err := b.Send(b.peerOf(a), wire.PacketReceipt, make([]byte, 16)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		formerToA, formerToB := sealFor(b, a), sealFor(a, b)

		a.boot[4]++
		a.publishRecord(func(*wire.Record) {})
		a.SetBoot(a.boot)
		synctest.Wait() // a syncs with b

		for name, row := range map[string]struct {
			at       *node
			datagram []byte
			want     seal.Drop
		}{
			"former packet to a": {a, formerToA, seal.DropSender},
			"former packet to b": {b, formerToB, seal.DropSender},
			"new packet to a":    {a, sealFor(b, a), seal.Accepted},
			"new packet to b":    {b, sealFor(a, b), seal.Accepted},
		} {
			if _, got := row.at.sessions.inbox.Open(row.datagram, nil); got != row.want {
				t.Errorf("%s: got %v, want %v", name, got, row.want)
			}
		}
	})
}
