package enroll

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

func TestSilentAddressDelaysTheNextAddressBriefly(t *testing.T) {
	addrs := []address{{AddrPort: netip.MustParseAddrPort("192.0.2.1:1")}, {AddrPort: netip.MustParseAddrPort("192.0.2.2:2")}}
	for name, test := range map[string]struct {
		delays   [2]time.Duration
		port     uint16
		duration time.Duration
	}{
		"both answer":     {[2]time.Duration{time.Millisecond, 0}, 1, time.Millisecond},
		"first is silent": {[2]time.Duration{time.Hour, 0}, 2, nextAddressDelay},
		"first is slow":   {[2]time.Duration{20 * time.Second, time.Hour}, 1, 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := &Enrollee{Dial: func(ctx context.Context, at netip.AddrPort) (net.Conn, error) {
				retry.Sleep(ctx, test.delays[at.Port()-1])
				conn, _ := net.Pipe()
				return conn, ctx.Err()
			}}
			start := time.Now()
			got := e.dialAny(t.Context(), addrs)
			if len(got) != 1 || got[0].addr.Port() != test.port || time.Since(start) != test.duration {
				t.Errorf("%s: got %v after %v, expected port %d after %v",
					name, got, time.Since(start), test.port, test.duration)
			}
		})
	}
}
