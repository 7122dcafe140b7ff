package runner

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// eventVerifier decides for which events and queries handlers run. It believes nothing that the
// network process says about them, only what the client has signed.
type eventVerifier struct {
	trust        *pki.Trust
	signatures   *rpcauth.Verifier
	node         pki.Name
	now          func() time.Time
	uptime       func() time.Duration // since this start, however the clock was set meanwhile
	journalStart func() time.Time     // since when all runs are on record; zero: old events are wanted

	seen     map[eventKey]int64 // when each expires, in milliseconds since 1970
	prunedAt time.Time          // when expired ones were last dropped
}

// eventKey identifies an event or a query: a hash of the client's key and the id.
type eventKey [16]byte

// maxSeen is how many events the journal of a node holds. So many events take 26 MiB here. For further events, only the
// journal of runs tells which handlers have run.
const maxSeen = 524_288

var (
	errOld         = errors.New("older than this agent's journal of runs")
	errOtherTarget = errors.New("for other nodes")
	errSeen        = errors.New("seen before")
)

func newEventVerifier(trust *pki.Trust, node pki.Name, since, now func() time.Time) *eventVerifier {
	started := time.Now()
	return &eventVerifier{
		trust: trust, signatures: rpcauth.NewVerifier(trust), node: node, now: now, journalStart: since,
		uptime: func() time.Duration { return time.Since(started) },
		seen:   make(map[eventKey]int64),
	}
}

// verifyEvent returns the event in raw if handlers may run for it on a node with these tags, and
// remembers it. payload is that of an event which holds only its digest.
//
// Threat L12: the network process keeps the journal of events, and could deliver one twice.
// The judge therefore remembers those since its start, and the journal of runs those of
// before. Events from before that journal began are refused, less the time by which clocks
// may differ.
func (j *eventVerifier) verifyEvent(raw, payload []byte, tags map[string]string) (*rpcauth.Event, error) {
	now := j.now()
	e, err := j.signatures.VerifyEvent(raw, now)
	if err != nil {
		return nil, err
	}
	if len(payload) > 0 || e.Size > 0 {
		if err := e.CheckPayload(payload); err != nil {
			return nil, err
		}
		e.Payload = payload
	}
	old := e.Issued.Before(j.journalStart().Add(-pki.Tolerance))
	if err := j.admitOnce(keyOfEvent(e), e.For(j.node, tags), old, e.Expires, now); err != nil {
		return nil, fmt.Errorf("event %q: %w", e.Name, err)
	}
	return e, nil
}

// verifyQuery returns the query in raw if handlers may run for it on a node with these tags, and
// remembers it. Those from before this start are refused: their time is over.
func (j *eventVerifier) verifyQuery(raw []byte, tags map[string]string) (*rpcauth.Query, error) {
	now := j.now()
	q, err := j.signatures.VerifyQuery(raw, now)
	if err != nil {
		return nil, err
	}
	old := q.Issued.Before(now.Add(-j.uptime() - pki.Tolerance))
	if err := j.admitOnce(eventKey(q.ID), q.For(j.node, tags), old, q.Expires, now); err != nil {
		return nil, fmt.Errorf("query %q: %w", q.Name, err)
	}
	return q, nil
}

// checkTrustList returns an error if a trust list has ended the client of an event that waits for its handler. It is safe
// for concurrent use.
func (j *eventVerifier) checkTrustList(e handler.Event) error {
	var id [16]byte
	raw, _ := hex.DecodeString(e.TokenID) // an id that does not read has no mark
	copy(id[:], raw)
	if _, err := j.trust.CheckList(pki.KindClient, pki.Name(e.Principal), nil, e.Issuer, rpcauth.TokenMark(id)); err != nil {
		return fmt.Errorf("not run: client %q was %w", e.Principal, err)
	}
	return nil
}

// admitOnce remembers a verified event or query, or returns why no handler may run for it.
func (j *eventVerifier) admitOnce(key eventKey, here, old bool, expires, now time.Time) error {
	_, seen := j.seen[key]
	switch {
	case !here:
		return errOtherTarget
	case old:
		return errOld
	case seen:
		return errSeen
	}
	if len(j.seen) >= maxSeen && j.timeSincePrune(now) >= time.Second { // it looks at all of them
		j.pruneExpired(now)
	}
	if len(j.seen) < maxSeen {
		j.seen[key] = expires.UnixMilli()
	}
	return nil
}

func keyOfEvent(e *rpcauth.Event) eventKey {
	sum := sha256.Sum256(append([]byte(e.Token.Key), e.ID[:]...))
	return eventKey(sum[:])
}

// pruneInterval is how often tidy has the judge forget.
const pruneInterval = time.Minute

// tidy is called now and then, also when no events come.
func (j *eventVerifier) tidy() {
	if now := j.now(); len(j.seen) > 0 && j.timeSincePrune(now) >= pruneInterval {
		j.pruneExpired(now)
	}
}

// timeSincePrune returns how long ago the judge last forgot events. The clock may have been set back since.
func (j *eventVerifier) timeSincePrune(now time.Time) time.Duration { return now.Sub(j.prunedAt).Abs() }

// pruneExpired gives up the memory of events that have expired. That is some time after they did: a
// clock set back a little must not make them valid again.
func (j *eventVerifier) pruneExpired(now time.Time) {
	over := now.Add(-pki.Tolerance).UnixMilli()
	live := make(map[eventKey]int64) // the other one keeps the room that it once needed
	for key, expires := range j.seen {
		if over <= expires {
			live[key] = expires
		}
	}
	j.seen, j.prunedAt = live, now
}
