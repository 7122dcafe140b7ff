package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C08: packets are forwarded only to members, and only at a limited rate.
func TestFewPacketsAreForwardedForOneMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.node("a").start(), c.node("b").start(), c.node("d").start()
		for _, n := range []*node{a, b, d} {
			n.addPeers(a, b, d)
		}
		var seals = a.sessions.get(d.name).primarySender.Load()
		forward := func(to [8]byte, kind wire.PacketType, payload []byte, change func(datagram []byte)) {
			t.Helper()
			datagram := must(seals.Seal(nil, kind, payload))(t)
			change(datagram)
			if err := a.Send(a.peerOf(b), wire.PacketForward, wire.Forward{Receiver: to, Datagram: datagram}.Append(nil)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		receipt, nothing := wire.Receipt{}.Append(nil), func([]byte) {}
		toD, nobody := wire.OriginHint([32]byte(d.publicKey())), [8]byte{1}
		for claim, test := range map[string]struct {
			do   func()
			want int32
		}{
			"a packet for another member": {func() { forward(toD, wire.PacketReceipt, receipt, nothing) }, 1},
			"one for nobody":              {func() { forward(nobody, wire.PacketReceipt, receipt, nothing) }, 0},
			"one that was changed":        {func() { forward(toD, wire.PacketReceipt, receipt, func(d []byte) { d[len(d)-1]++ }) }, 0},
			"a question about direct ways": {func() {
				forward(toD, wire.PacketForward, wire.Forward{Receiver: toD, Datagram: make([]byte, wire.MinDatagram)}.Append(nil), nothing)
			}, 0},
			"packets without end": {func() {
				for range 2 * maxForwardsPerSecond {
					forward(toD, wire.PacketReceipt, receipt, nothing)
				}
			}, maxForwardsPerSecond},
		} {
			time.Sleep(time.Second) // start a new window of the rate limit
			before := d.events.packetCount.Load()
			test.do()
			if got := d.events.packetCount.Load() - before; got != test.want {
				t.Errorf("%s: %d arrived, want %d", claim, got, test.want)
			}
		}
		if got := d.sessions.get(a.name).endpoint.Load(); got != nil && *got == b.addr {
			t.Error("d takes the address of who has forwarded for that of a")
		}
	})
}
