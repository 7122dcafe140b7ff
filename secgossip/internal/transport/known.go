package transport

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// What members know of the cluster is issuers, revocations and node records. Each is
// signed, so it does not matter who passes it on.

// membershipDigest stands for everything Issuers, Revocations and Roster frames would
// carry, in whatever order it was learned.
func (t *Transport) membershipDigest() [32]byte {
	var issuers [][32]byte
	for _, der := range t.config.Trust.Issuers() {
		issuers = append(issuers, sha256.Sum256(der))
	}
	slices.SortFunc(issuers, func(a, b [32]byte) int { return bytes.Compare(a[:], b[:]) })
	h := sha256.New()
	roster := t.config.Roster.Digest()
	h.Write(roster[:])
	revoked := t.config.Revocations.Digest()
	h.Write(revoked[:])
	for _, sum := range issuers {
		h.Write(sum[:])
	}
	return [32]byte(h.Sum(nil))
}

func (t *Transport) sendMembership(conn net.Conn) error {
	var records [][]byte
	for _, p := range t.config.Roster.ValidPeers() {
		records = append(records, p.Raw)
	}
	return writeMembership(conn, t.config.Trust.Issuers(), t.config.Revocations.Revocations(), records)
}

// writeMembership writes the three frames that readKnown reads.
func writeMembership(conn net.Conn, issuers, revocations, records [][]byte) error {
	body, err := wire.BatchIssuers.Append(nil, issuers)
	if err != nil {
		return err
	}
	if err := wire.WriteFrame(conn, wire.FrameIssuers, body); err != nil {
		return err
	}
	if body, err = wire.BatchAllRevocations.Append(nil, revocations); err != nil {
		return err
	}
	if err := wire.WriteFrame(conn, wire.FrameRevocations, body); err != nil {
		return err
	}
	if body, err = wire.BatchRoster.Append(nil, records); err != nil {
		return err
	}
	return wire.WriteFrame(conn, wire.FrameRoster, body)
}

// readMembership takes in the peer's issuers, revocations and records, in this order: what comes
// first says whom to believe of what comes after. One that does not verify is passed over:
// it says something about its author, not about the peer.
func (t *Transport) readMembership(conn net.Conn) error {
	_, body, err := wire.ReadFrame(conn, wire.FrameIssuers)
	if err != nil {
		return fmt.Errorf("reading issuers: %w", err)
	}
	issuers, err := wire.BatchIssuers.Parse(body)
	if err != nil {
		return fmt.Errorf("reading issuers: %w", err)
	}
	news := false
	for _, der := range issuers {
		added, err := t.config.Trust.AddIssuer(der, t.config.Clock())
		t.CountForged(err)
		news = news || added
	}
	if news && t.config.OnRootChange != nil && (t.config.Trust.IsRootChanging() || t.config.Trust.IsRootReplaced()) {
		t.config.OnRootChange()
	}
	_, body, err = wire.ReadFrame(conn, wire.FrameRevocations)
	if err != nil {
		return fmt.Errorf("reading revocations: %w", err)
	}
	revoked, err := wire.BatchAllRevocations.Parse(body)
	if err != nil {
		return fmt.Errorf("reading revocations: %w", err)
	}
	t.config.Revocations.Learn(revoked)
	_, body, err = wire.ReadFrame(conn, wire.FrameRoster)
	if err != nil {
		return fmt.Errorf("reading roster: %w", err)
	}
	records, err := wire.BatchRoster.Parse(body)
	if err != nil {
		return fmt.Errorf("reading roster: %w", err)
	}
	t.checker.AddEvidence(records)
	return nil
}

// CountForged counts what was refused, unless an honest member may hold and pass
// it on: what was overtaken, has expired, or is vouched for by an issuer that we
// shall hear of only at the next sync.
func (t *Transport) CountForged(err error) {
	for _, honest := range []error{
		nil, guard.ErrStale, guard.ErrFull, pki.ErrExpired, pki.ErrNotYetValid, pki.ErrRevoked,
		pki.ErrUnknownSigner, pki.ErrSignerRevoked, pki.ErrRootReplaced,
	} {
		if errors.Is(err, honest) {
			return
		}
	}
	t.counters.add(dropForged)
}
