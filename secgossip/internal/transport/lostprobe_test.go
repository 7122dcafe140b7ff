package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The check begins before the routine check is due.
func TestLostProbeTriggersAPathCheck(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		name := a.peerOf(b).Name
		exchangePackets(a, b, 10)
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		a.handshakes.record(name, time.Second, nil)
		for range 2 {
			a.ReportAck(name)
			first, second := a.ReportLostProbe(name, time.Second), a.ReportLostProbe(name, time.Second)
			if !first || second {
				t.Errorf("a slow member gets pings: %t and %t, want only the first ping after an ack", first, second)
			}
		}
		exchangePackets(a, b, 10)
		there, back := a.PeerStatus(a.peerOf(b)).Route, b.PeerStatus(b.peerOf(a)).Route
		if there != wire.RouteTCP || back == wire.RouteTCP {
			t.Errorf("the routes are %v and %v, want TCP only from a to b", there, back)
		}
		a.handshakes.record(name, time.Second, nil)
		if !a.ReportLostProbe(name, time.Second) {
			t.Error("got no ping on a blocked path, want a ping")
		}
		c.net.Unblock(a.addr.Addr(), b.addr.Addr())
		exchangePackets(a, b, 10)
		// If UDP works, a lost probe does not change the route.
		a.ReportLostProbe(name, time.Second)
		_, atB := exchangePackets(a, b, 40)
		if atB != 40 || a.PeerStatus(a.peerOf(b)).Route == wire.RouteTCP || a.countLogLines("\n") != 2 {
			t.Errorf("%d of 40 packets arrived, and a logged\n%s", atB, a.log.String())
		}
	})
}

// An idle node may not dial for minutes, so it cannot wait for a newer handshake.
func TestSlowHandshakeStopsPingsFor30Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times handshakeTimes
		times.record("a", time.Minute, nil)
		times.record("b", time.Minute, nil)
		time.Sleep(30 * time.Second)
		if isMemberSlow, isHostSlow := times.findSlow("a", time.Second); isMemberSlow || isHostSlow {
			t.Errorf("the member is slow: %t, and the host: %t; want neither", isMemberSlow, isHostSlow)
		}
	})
}

func TestOneSlowMemberStopsNoPingsToOtherMembers(t *testing.T) {
	var times handshakeTimes
	for i, step := range []struct {
		member   pki.Name
		duration time.Duration
		wantSlow pki.Name
	}{
		{"a", time.Minute, "a"},
		{"a", time.Minute, "a"},
		{"b", 0, "a"},
		{"b", time.Minute, "abc"},
		{"c", 0, "b"},
		{"a", 0, ""},
	} {
		times.record(step.member, step.duration, nil)
		var slow pki.Name
		for _, name := range []pki.Name{"a", "b", "c"} {
			if isMemberSlow, isHostSlow := times.findSlow(name, time.Second); isMemberSlow || isHostSlow {
				slow += name
			}
		}
		if slow != step.wantSlow {
			t.Errorf("step %d: the slow members are %q, want %q", i, slow, step.wantSlow)
		}
	}
}
