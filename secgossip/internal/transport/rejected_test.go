package transport

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat N05: unauthenticated peers cannot flood the log.
func TestRejectedTrafficIsLoggedOnceAMinute(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		for minute := 1; minute <= 3; minute++ {
			for i := range 10_000 {
				c.net.Inject(memnet.Datagram{From: c.nodes["b"].addr, To: b.addr, Data: make([]byte, 60+i%10)})
				if i%100 == 0 {
					synctest.Wait()
				}
			}
			for i := range 1000 {
				conn := dialFrom(t, c, attackerAddr(i), b)
				conn.Write(make([]byte, wire.PreambleSize))
				readUntilClosed(conn)
				conn.Close()
			}
			synctest.Wait()
			if got := strings.Count(b.log.String(), "\n"); got != minute-1 {
				t.Errorf("minute %d: %d lines before it is over", minute, got)
			}
			synctest.Sleep(summaryInterval)
			lines := strings.Split(strings.TrimSpace(b.log.String()), "\n")
			if len(lines) != minute {
				t.Fatalf("minute %d: %d lines:\n%s", minute, len(lines), b.log.String())
			}
			_, got, _ := strings.Cut(lines[minute-1], "level=")
			if want := `INFO msg="unauthenticated traffic rejected" drop_door=1000 drop_size=9000 strangers_dropped=1000`; got != want {
				t.Errorf("minute %d: got %s, want %s", minute, got, want)
			}
		}
		before := b.log.String()
		synctest.Sleep(time.Hour)
		if got := b.log.String(); got != before {
			t.Errorf("when nobody comes: %s", got[len(before):])
		}
	})
}

// The same log line includes the rejected traffic of the agent's other listeners.
func TestSummaryIncludesOtherListeners(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b")
		var dropped atomic.Uint64
		dropped.Store(7)
		b.otherCounts = func() map[string]uint64 { return map[string]uint64{"rpc_strangers_dropped": dropped.Load()} }
		b.start()
		time.Sleep(time.Hour)
		dropped.Store(3) // a new listener starts with lower counts
		synctest.Sleep(time.Hour)
		if got := b.log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "rpc_strangers_dropped=7") {
			t.Errorf("got %s", got)
		}
	})
}
