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

// claimLabel is the domain separation label for the signature of a claim.
const claimLabel = "secgossip/1 claim"

// A Claim is a short signed statement that accompanies memberlist's messages. A member claims either that it
// is alive with certain tags, or that another member does not answer. Claims do not use COSE, so that several
// fit into a datagram. Protocol 5.11.
type Claim struct {
	Subject     Origin // node that is alive or suspected
	Incarnation uint32 // memberlist incarnation of the subject
	// Tags is the TagsDigest of the subject's tags in an alive claim, and zero in a suspicion.
	Tags [TagsDigestSize]byte
	// Accuser is the OriginHint of the signer of a suspicion, and zero in an alive claim.
	Accuser [8]byte
}

// A SignedClaim is a parsed claim with its encoding. It is not authentic until Verify succeeds.
type SignedClaim struct {
	Claim
	Raw []byte
}

// suspicionSize is the length of a signed suspicion in bytes.
const suspicionSize = MaxClaim - TagsDigestSize + 8

// The first byte of a claim is its type. Node records appear in the same lists, and begin with a different byte.
const (
	claimAlive   = 1
	claimSuspect = 2
)

// TagsDigest returns the first half of the SHA-256 of tags, as memberlist encodes them.
func TagsDigest(tags []byte) [TagsDigestSize]byte {
	sum := sha256.Sum256(tags)
	return [TagsDigestSize]byte(sum[:])
}

// IsClaim reports whether a piece of evidence is a claim and not a record.
func IsClaim(evidence []byte) bool {
	return len(evidence) > 0 && (evidence[0] == claimAlive || evidence[0] == claimSuspect)
}

// SignClaim encodes c and signs it with key, for one cluster.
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

var errClaim = errors.New("claim: invalid type, length or accuser")

// Signer returns the OriginHint of the node that must have signed the claim.
func (c Claim) Signer() [8]byte {
	if c.Accuser != [8]byte{} {
		return c.Accuser
	}
	return c.Subject.Node
}

// Verify checks that key has signed the claim for this cluster. Otherwise it returns cose.ErrSignature.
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

// Claims is the body of a FrameClaims. It lists the sender's claims of live nodes, and its removals and leave
// messages. Protocol 7.4.
type Claims struct {
	Digest [32]byte // digest of all items that the sender stores
	Items  [][]byte // empty unless the sender knows that the digests differ
}

// Append appends the body of a FrameClaims to dst.
func (c Claims) Append(dst []byte) ([]byte, error) {
	return BatchClaims.Append(append(dst, c.Digest[:]...), c.Items)
}

// ParseClaims reads the body of a FrameClaims.
func ParseClaims(body []byte) (c Claims, err error) {
	if len(body) < len(c.Digest) {
		return Claims{}, errors.New("claims: truncated")
	}
	c.Digest = [32]byte(body[:32])
	c.Items, err = BatchClaims.Parse(body[32:])
	return c, err
}
