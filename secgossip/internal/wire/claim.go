package wire

import (
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// claimLabel is what a claim's signature is for.
const claimLabel = "secgossip/1 claim"

// A Claim is what a member signs for others to pass on with memberlist's messages: of itself, that
// it is alive, with which tags; of another, that it does not answer. It is not COSE, so that several
// fit beside a packet. Protocol 5.11.
type Claim struct {
	Subject     Origin // who is alive or suspect
	Incarnation uint32 // of the subject
	// Tags is TagsDigest of the subject's tags, which signs; zeros if somebody else does.
	Tags [TagsDigestSize]byte
	// Accuser is OriginHint of who signs; zeros if the subject does.
	Accuser [8]byte
}

// A SignedClaim proves nothing before Verify.
type SignedClaim struct {
	Claim
	Raw []byte
}

// suspicionSize is the length of a claim that another does not answer.
const suspicionSize = MaxClaim - TagsDigestSize + 8

// The first byte of a claim says which one it is. A node record, which travels in the same lists,
// begins with another.
const (
	claimAlive   = 1
	claimSuspect = 2
)

// TagsDigest stands for tags as memberlist has them: the first half of their SHA-256.
func TagsDigest(tags []byte) [TagsDigestSize]byte {
	sum := sha256.Sum256(tags)
	return [TagsDigestSize]byte(sum[:])
}

// IsClaim reports whether a piece of evidence is a claim and not a record.
func IsClaim(evidence []byte) bool {
	return len(evidence) > 0 && (evidence[0] == claimAlive || evidence[0] == claimSuspect)
}

// SignClaim signs a claim with the key of its maker.
func SignClaim(key crypto.Signer, cluster [32]byte, c Claim) ([]byte, error) {
	raw := c.append(nil)
	signature, err := cose.SignBare(key, claimLabel, cluster, raw)
	if err != nil {
		return nil, fmt.Errorf("signing a claim: %w", err)
	}
	return append(raw, signature...), nil
}

// ParseClaim reads a claim. It shares the memory of raw.
func ParseClaim(raw []byte) (SignedClaim, error) {
	c := SignedClaim{Raw: raw}
	switch {
	case len(raw) == MaxClaim && raw[0] == claimAlive:
		copy(c.Tags[:], raw[17:])
	case len(raw) == suspicionSize && raw[0] == claimSuspect:
		copy(c.Accuser[:], raw[17:])
		if c.Accuser == [8]byte{} {
			return SignedClaim{}, errClaim
		}
	default:
		return SignedClaim{}, errClaim
	}
	copy(c.Subject.Node[:], raw[1:])
	c.Subject.RunID, c.Incarnation = binary.BigEndian.Uint32(raw[9:]), binary.BigEndian.Uint32(raw[13:])
	return c, nil
}

var errClaim = errors.New("claim: neither of a live node nor of a suspect")

// Signer is OriginHint of who has signed it.
func (c Claim) Signer() [8]byte {
	if c.Accuser != [8]byte{} {
		return c.Accuser
	}
	return c.Subject.Node
}

// Verify checks that key signed the claim, for this cluster. The error is cose.ErrSignature.
func (c SignedClaim) Verify(key [32]byte, cluster [32]byte) error {
	body, signature := c.Raw[:len(c.Raw)-ed25519.SignatureSize], c.Raw[len(c.Raw)-ed25519.SignatureSize:]
	if OriginHint(key) != c.Signer() {
		return cose.ErrSignature
	}
	return cose.VerifyBare(key, claimLabel, cluster, body, signature)
}

func (c Claim) append(b []byte) []byte {
	kind, last := byte(claimAlive), c.Tags[:]
	if c.Accuser != [8]byte{} {
		kind, last = claimSuspect, c.Accuser[:]
	}
	b = append(append(b, kind), c.Subject.Node[:]...)
	b = binary.BigEndian.AppendUint32(b, c.Subject.RunID)
	b = binary.BigEndian.AppendUint32(b, c.Incarnation)
	return append(b, last...)
}

// A Claims frame tells the claims of live nodes that one side of a stream holds, and the removals and farewells of those
// that are gone, if the other side holds others. Protocol 7.4.
type Claims struct {
	Digest [32]byte // of all that the speaker holds
	Items  [][]byte // those; none while the two may be the same
}

// Append appends the body of the frame.
func (c Claims) Append(dst []byte) ([]byte, error) {
	return BatchClaims.Append(append(dst, c.Digest[:]...), c.Items)
}

// ParseClaims reads the body of the frame.
func ParseClaims(body []byte) (c Claims, err error) {
	if len(body) < len(c.Digest) {
		return Claims{}, errors.New("claims: cut short")
	}
	c.Digest = [32]byte(body[:32])
	c.Items, err = BatchClaims.Parse(body[32:])
	return c, err
}
