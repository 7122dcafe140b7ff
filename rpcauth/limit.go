package rpcauth

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/secgossip/secgossip/internal/limit/slots"
)

// Threat K08: these constants limit the failed attempts that the gate checks. Further attempts are refused
// without a check. Successful calls do not count.
const (
	sourceRate  = 1 // failures per second from one source
	sourceBurst = 10

	// All sources together get at most 1,200 failures in any minute: a burst of 20, and 1,180 after the burst.
	totalBurst = 20
	totalRate  = (1200.0 - totalBurst) / 60

	// signerRevokedBurst is a separate allowance for callers whose only fault is that their keeper was
	// revoked. All clients of that keeper renew at the same time, possibly from one address. The allowance
	// refills at totalRate. Further calls count as failures, because an attacker who has the keeper's key can
	// create any number of such clients.
	signerRevokedBurst = 1000

	// maxSources is the maximum number of tracked sources, of 150 bytes each. A source can be removed when
	// its bucket is full again, at most 10 seconds after its last failure. At 20 failures per second, about
	// 220 sources remain.
	maxSources = 1024

	// maxExempt is the number of exempt callers in each of the two generations of the cache. Further clients
	// share the rate limit of unauthenticated callers.
	maxExempt = 1024
)

// callerKey is the raw Ed25519 key in the certificate of a caller. TLS has proven that the caller has the
// private key. The certificate is not verified yet.
type callerKey [32]byte

// checkResult is the result of authenticating a caller.
type checkResult int

const (
	checkFailed        checkResult = iota
	checkSignerRevoked             // valid, except that the issuing keeper was revoked
	checkPassed
)

// limiter rate-limits callers that fail authentication.
//
// A caller that has authenticated is exempt until its next failure. Its calls are checked even if its source,
// or all sources together, have used up their attempts. So a flood of bad tokens does not lock out a working
// client, even at the same address.
type limiter struct {
	// checkMu serializes the checks of callers that are not exempt. Otherwise many concurrent callers could
	// all use the last remaining attempt.
	checkMu sync.Mutex

	mu            sync.Mutex // guards the fields below
	total         *rate.Limiter
	signerRevoked *rate.Limiter
	sources       map[netip.Prefix]*rate.Limiter
	lastSweep     time.Time // last removal of sources with a full bucket
	exemptKeys    slots.GenerationalCache[callerKey, struct{}]
	auditRate     *rate.Limiter // limits audit records about rate-limited calls
	skippedCalls  uint64        // rate-limited calls since the last audit record
}

func newLimiter() *limiter {
	return &limiter{
		total:         rate.NewLimiter(totalRate, totalBurst),
		signerRevoked: rate.NewLimiter(totalRate, signerRevokedBurst),
		sources:       make(map[netip.Prefix]*rate.Limiter),
		exemptKeys:    slots.GenerationalCache[callerKey, struct{}]{Limit: maxExempt},
		auditRate:     rate.NewLimiter(1, 1),
	}
}

// runCheckIfAllowed runs check if the rate limit allows it, and reports whether check ran. If not, the call must
// be refused.
func (l *limiter) runCheckIfAllowed(
	now time.Time, source netip.Prefix, caller callerKey, check func() checkResult,
) bool {
	if !l.isExempt(caller) {
		l.checkMu.Lock()
		defer l.checkMu.Unlock()
		if !l.mayTry(now, source) {
			return false
		}
	}
	l.countResult(now, source, caller, check())
	return true
}

func (l *limiter) isExempt(caller callerKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.exemptKeys.Get(caller)
	return ok
}

func (l *limiter) mayTry(now time.Time, source netip.Prefix) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.sources[source]; s != nil && s.TokensAt(now) < 1 {
		return false
	}
	return l.total.TokensAt(now) >= 1
}

// countResult exempts a caller that passed the check, and charges a failure to its source and to the total.
func (l *limiter) countResult(now time.Time, source netip.Prefix, caller callerKey, result checkResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case result == checkPassed:
		l.exemptKeys.Put(caller, struct{}{})
		return
	case result == checkSignerRevoked && l.signerRevoked.AllowN(now, 1):
		return
	}
	l.exemptKeys.Remove(caller)
	l.total.AllowN(now, 1)
	if s := l.sourceBucketLocked(now, source); s != nil {
		s.AllowN(now, 1)
	}
}

// sourceBucketLocked returns the token bucket of a source, and creates the bucket if necessary. If the table is
// full, it returns nil, and only the total limit applies.
func (l *limiter) sourceBucketLocked(now time.Time, source netip.Prefix) *rate.Limiter {
	if s := l.sources[source]; s != nil {
		return s
	}
	if len(l.sources) >= maxSources && now.Sub(l.lastSweep) >= time.Second {
		l.lastSweep = now
		maps.DeleteFunc(l.sources, func(_ netip.Prefix, s *rate.Limiter) bool { return s.TokensAt(now) >= sourceBurst })
	}
	if len(l.sources) >= maxSources {
		return nil
	}
	s := rate.NewLimiter(sourceRate, sourceBurst)
	l.sources[source] = s
	return s
}

// shouldAuditThrottled reports whether to write an audit record for a rate-limited call, which is true once
// per second. It also returns the number of calls skipped since the last record.
func (l *limiter) shouldAuditThrottled(now time.Time) (skipped uint64, record bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.auditRate.AllowN(now, 1) {
		l.skippedCalls++
		return 0, false
	}
	skipped, l.skippedCalls = l.skippedCalls, 0
	return skipped, true
}

// sourceOf returns the address prefix under which a request is rate-limited. Addresses that do not parse,
// such as those of Unix sockets, share the zero prefix.
func sourceOf(remote string) netip.Prefix {
	addr, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Prefix{}
	}
	return slots.SourceOf(addr.Addr())
}
