package rpcauth

import (
	"fmt"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func prefix(text string) netip.Prefix { return netip.MustParsePrefix(text) }

func pass() checkResult { return checkPassed }
func fail() checkResult { return checkFailed }

func TestFailingSourceIsCheckedOnceASecond(t *testing.T) {
	l := newLimiter()
	here, elsewhere := prefix("192.0.2.1/32"), prefix("192.0.2.2/32")
	checked := 0
	for range 100 {
		if l.runCheckIfAllowed(start, here, callerKey{}, fail) {
			checked++
		}
	}
	if checked != sourceBurst {
		t.Errorf("100 failures at once: %d checked, want %d", checked, sourceBurst)
	}
	if l.runCheckIfAllowed(start, here, callerKey{1}, pass) {
		t.Error("a caller without an exemption is checked from a source that has no attempts left")
	}
	if !l.runCheckIfAllowed(start, elsewhere, callerKey{}, fail) {
		t.Error("another source pays for this one's failures")
	}
	for second := 1; second <= 5; second++ {
		at, checked := start.Add(time.Duration(second)*time.Second), 0
		for range 100 {
			if l.runCheckIfAllowed(at, here, callerKey{}, fail) {
				checked++
			}
		}
		if checked != 1 {
			t.Errorf("second %d: %d checked, want 1", second, checked)
		}
	}
}

// K08: 100,000 attempts from 1,000 sources within a minute.
func TestAllSourcesTogetherGet1200FailuresAMinute(t *testing.T) {
	l := newLimiter()
	checked := 0
	for try := range 100_000 {
		at := start.Add(time.Duration(try) * time.Minute / 100_000)
		source := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(try >> 8 % 4), byte(try)}), 32)
		if l.runCheckIfAllowed(at, source, callerKey{}, fail) {
			checked++
		}
	}
	if checked > 1200 || checked < 1100 {
		t.Errorf("%d tries checked, want 1,200 at most and not far fewer", checked)
	}
	if got := len(l.sources); got > maxSources {
		t.Errorf("%d sources in memory, want at most %d", got, maxSources)
	}
}

func TestSuccessfulCallerIsExemptFromRateLimit(t *testing.T) {
	l := newLimiter()
	here := prefix("192.0.2.1/32")
	good := callerKey{1}
	if !l.runCheckIfAllowed(start, here, good, pass) {
		t.Fatal("the first call was not checked")
	}
	for range 1000 {
		l.runCheckIfAllowed(start, here, callerKey{}, fail)                    // uses up the attempts of the same source
		l.runCheckIfAllowed(start, prefix("192.0.2.2/32"), callerKey{2}, fail) // uses up the total attempts
		if !l.runCheckIfAllowed(start, here, good, pass) {
			t.Fatal("an exempt caller was rate-limited")
		}
	}
	for range 1000 {
		l.runCheckIfAllowed(start, prefix("192.0.2.3/32"), callerKey{3}, pass)
	}
	l.runCheckIfAllowed(start, here, good, fail)
	if l.runCheckIfAllowed(start, here, good, pass) {
		t.Error("the exemption outlived a failure")
	}
}

func TestSuccessesCostNoAttempts(t *testing.T) {
	l := newLimiter()
	here := prefix("2001:db8::/64")
	for i := range 1000 {
		if !l.runCheckIfAllowed(start, here, callerKey{byte(i), byte(i >> 8)}, pass) {
			t.Fatalf("newcomer %d was rate-limited though nobody had failed", i)
		}
	}
}

// Threat K16: an attacker who has the key of a revoked keeper can create any number of clients.
func TestClientsOfRevokedKeeperHaveSeparateRateLimit(t *testing.T) {
	l := newLimiter()
	here, checked := prefix("192.0.2.1/32"), 0
	for i := range 10 * signerRevokedBurst {
		if l.runCheckIfAllowed(start, here, callerKey{byte(i), byte(i >> 8)}, func() checkResult { return checkSignerRevoked }) {
			checked++
		}
	}
	if want := signerRevokedBurst + sourceBurst; checked != want {
		t.Errorf("%d are checked, want %d", checked, want)
	}
	if l.runCheckIfAllowed(start, here, callerKey{}, pass) {
		t.Error("a client of a revoked keeper is exempt")
	}
}

// Without the tested rule, many concurrent callers could all use the last remaining attempt.
func TestCallersWithoutExemptionAreCheckedSerially(t *testing.T) {
	l := newLimiter()
	var checked, inside atomic.Int64
	check := func() checkResult {
		if inside.Add(1) > 1 {
			t.Error("two are checked at once")
		}
		for range 100 {
			runtime.Gosched()
		}
		inside.Add(-1)
		return checkFailed
	}
	var group sync.WaitGroup
	for range 16 {
		group.Go(func() {
			for range 20 {
				if l.runCheckIfAllowed(start, prefix("192.0.2.1/32"), callerKey{}, check) {
					checked.Add(1)
				}
			}
		})
	}
	group.Wait()
	if got := checked.Load(); got != sourceBurst {
		t.Errorf("%d checked, want %d", got, sourceBurst)
	}
}

// A successful call exempts a client from the rate limits until its next failure. A client that alternates valid and
// invalid calls can thus fail from any number of addresses. Only maxSources bounds the table then.
func TestTheTableOfSourcesIsBounded(t *testing.T) {
	l := newLimiter()
	for i := range 5 * maxSources {
		source := prefix(fmt.Sprintf("2001:db8:%x::/64", i))
		l.runCheckIfAllowed(start, source, callerKey{1}, pass)
		l.runCheckIfAllowed(start, source, callerKey{1}, fail)
		l.runCheckIfAllowed(start.Add(time.Hour), source, callerKey{1}, pass)
	}
	if got := len(l.sources); got > maxSources {
		t.Errorf("%d sources in memory, want at most %d", got, maxSources)
	}
}

func TestRateLimitedCallsAreAuditedOnceASecond(t *testing.T) {
	l := newLimiter()
	if skipped, record := l.shouldAuditThrottled(start); !record || skipped != 0 {
		t.Errorf("the first: skipped %d, record %v", skipped, record)
	}
	for range 500 {
		if _, record := l.shouldAuditThrottled(start.Add(time.Millisecond)); record {
			t.Fatal("a second record in the same second")
		}
	}
	if skipped, record := l.shouldAuditThrottled(start.Add(2 * time.Second)); !record || skipped != 500 {
		t.Errorf("two seconds later: skipped %d, record %v, want 500", skipped, record)
	}
}

func TestSourceIsIPv4AddressOrIPv6Prefix(t *testing.T) {
	for _, test := range []struct{ remote, want string }{
		{"192.0.2.1:4711", "192.0.2.1/32"},
		{"[::ffff:192.0.2.1]:4711", "192.0.2.1/32"},
		{"[2001:db8:1:2:3:4:5:6]:4711", "2001:db8:1:2::/64"},
		{"[fe80::1%eth0]:4711", "fe80::/64"},
		{"[fe80::2%eth1]:4711", "fe80::/64"},
		{"@", "invalid Prefix"},
		{"", "invalid Prefix"},
		{"localhost:4711", "invalid Prefix"},
	} {
		if got := sourceOf(test.remote).String(); got != test.want {
			t.Errorf("source of %q: got %s, want %s", test.remote, got, test.want)
		}
	}
}
