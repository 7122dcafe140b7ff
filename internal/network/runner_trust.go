package network

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/pki"
)

// trustSender sends the runner the issuers, trust lists and revocations that it needs to verify signatures.
// It remembers the items that it has sent.
type trustSender struct {
	mu              sync.Mutex
	trust           *pki.Trust
	revocations     func() [][]byte // nil before setRevocationSource
	issuers         [][]byte
	sentRevocations map[[sha256.Size]byte]bool // digests of the sent revocations
	checkedAt       time.Time
}

// setRevocationSource sets the source of the revocations that are sent to the runner.
func (r *runnerClient) setRevocationSource(revocations func() [][]byte) {
	r.trust.mu.Lock()
	defer r.trust.mu.Unlock()
	r.trust.revocations = revocations
}

// sendTrust sends the runner all issuers, trust lists and revocations that it lacks.
func (r *runnerClient) sendTrust() error { return r.trust.sendChanges(r.link, time.Now(), 0) }

// revocationCheckInterval is the minimum time between two checks for new revocations while events are sent.
const revocationCheckInterval = time.Second

// sendChanges sends new issuers, trust lists and revocations. It skips the revocations if it checked them
// less than pause ago.
func (e *trustSender) sendChanges(l *link.Link, now time.Time, pause time.Duration) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if issuers := append(e.trust.Issuers(), e.trust.TrustLists()...); !slices.EqualFunc(issuers, e.issuers, bytes.Equal) {
		for _, issuer := range issuers {
			if err := l.Send(&link.Issuer{Certificate: issuer}); err != nil {
				return err
			}
		}
		e.issuers = issuers
	}
	if e.revocations == nil || now.Sub(e.checkedAt) < pause {
		return nil
	}
	e.checkedAt = now
	news := false
	sent := make(map[[sha256.Size]byte]bool)
	for pair := range slices.Chunk(e.revocations(), 2) {
		digest := sha256.Sum256(pair[0])
		sent[digest] = true
		if e.sentRevocations[digest] {
			continue
		}
		news = true
		if err := l.Send(&link.Revocation{Statement: pair[0], Credential: pair[1]}); err != nil {
			return err
		}
	}
	e.sentRevocations = sent
	if !news {
		return nil
	}
	for part := range slices.Chunk(e.trust.Accepted(true), link.MaxAcceptedIdentitiesSize) {
		if err := l.Send(&link.AcceptedIdentities{All: part}); err != nil {
			return err
		}
	}
	return nil
}
