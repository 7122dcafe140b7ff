package transport

import (
	"bytes"
	"fmt"
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// claimsSync is the part of a sync in which two members exchange the claims that make credible what
// memberlist is about to say: only if they hold different ones, and with members that sign them. With them go the
// removals of members that are gone for good, to members that know farewells. Protocol 7.4.
type claimsSync struct {
	*Transport
	conn             net.Conn
	isEnabled        bool // whether there is such a part
	claims, removals [][]byte

	// localDigest and theirs are digests of what the two hold. The first split bytes are about claims, and the others about
	// removals.
	localDigest, peerDigest [32]byte
	split                   int
}

func (t *Transport) syncClaims(conn net.Conn, theirs wire.Hello) *claimsSync {
	s := &claimsSync{Transport: t, conn: conn, split: len(wire.Claims{}.Digest)}
	understand := func(f wire.Feature) bool {
		return helloVersion(theirs).Understands(f) && versionOf(t.config.Party.Boot).Understands(f)
	}
	if s.isEnabled = theirs.Purpose == wire.PurposeGossip && understand(wire.SignedClaims); s.isEnabled {
		claims := t.checker.Claims()
		s.localDigest, s.claims = claims.Digest, claims.Items
	}
	if s.isEnabled && understand(wire.LeaveMessages) {
		var digest [32]byte
		digest, s.removals = t.config.Removals.Removals()
		s.split /= 2
		copy(s.localDigest[s.split:], digest[:])
	}
	return s
}

// versionOf is the version of a node with this boot nonce.
func versionOf(boot [wire.BootSize]byte) wire.Version { return wire.Record{Boot: boot}.Version() }

// hasDifference reports whether the two hold different ones, once theirs was read.
func (s *claimsSync) hasDifference() bool { return s.isEnabled && s.localDigest != s.peerDigest }

// sendClaims tells our digest and, if it is asked for, all that we hold of what differs.
func (s *claimsSync) sendClaims(all bool) error {
	if !s.isEnabled {
		return nil
	}
	ours := wire.Claims{Digest: s.localDigest}
	if all && !bytes.Equal(s.localDigest[:s.split], s.peerDigest[:s.split]) {
		ours.Items = s.claims
	}
	if all && !bytes.Equal(s.localDigest[s.split:], s.peerDigest[s.split:]) {
		ours.Items = append(ours.Items, s.removals...)
	}
	body, err := ours.Append(nil)
	if err != nil {
		return err
	}
	return wire.WriteFrame(s.conn, wire.FrameClaims, body)
}

// readClaims takes in what they tell.
func (s *claimsSync) readClaims() error {
	if !s.isEnabled {
		return nil
	}
	_, body, err := wire.ReadFrame(s.conn, wire.FrameClaims)
	if err != nil {
		return fmt.Errorf("reading claims: %w", err)
	}
	claims, err := wire.ParseClaims(body)
	if err != nil {
		return fmt.Errorf("reading claims: %w", err)
	}
	s.peerDigest = claims.Digest
	for _, raw := range claims.Items {
		if wire.IsClaim(raw) {
			s.checker.AddEvidence([][]byte{raw})
		} else {
			s.CountForged(s.config.Removals.LearnRemoval(raw))
		}
	}
	return nil
}
