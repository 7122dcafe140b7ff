package wire

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"testing"

	"github.com/secgossip/secgossip/internal/cose"
)

func TestClaimHoldsForItsSignerAndClusterOnly(t *testing.T) {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize))
	public := [32]byte(key.Public().(ed25519.PublicKey))
	cluster, own, other := [32]byte{1}, Origin{Node: OriginHint(public), RunID: 7}, Origin{Node: [8]byte{9}, RunID: 8}
	for what, claim := range map[string]Claim{
		"a node that is alive":   {Subject: own, Incarnation: 3, Tags: TagsDigest([]byte("tags"))},
		"a node without tags":    {Subject: own, Incarnation: 1<<32 - 1, Tags: TagsDigest(nil)},
		"one that is suspect":    {Subject: other, Incarnation: 3, Accuser: own.Node},
		"a node that is suspect": {Subject: own, Incarnation: 0, Accuser: own.Node},
	} {
		raw := must(t)(SignClaim(key, cluster, claim))
		verify := func(raw []byte, cluster [32]byte) error {
			c, err := ParseClaim(raw)
			if err != nil {
				return err
			}
			return c.Verify(public, cluster)
		}
		if c, err := ParseClaim(raw); err != nil || c.Claim != claim || !IsClaim(raw) || verify(raw, cluster) != nil {
			t.Fatalf("%s: got %+v, %v, %v; want %+v", what, c.Claim, err, verify(raw, cluster), claim)
		}
		if err := verify(raw, [32]byte{2}); !errors.Is(err, cose.ErrSignature) {
			t.Errorf("%s in another cluster: got %v, want ErrSignature", what, err)
		}
		for bit := range 8 * len(raw) {
			altered := bytes.Clone(raw)
			altered[bit/8] ^= 1 << (bit % 8)
			if verify(altered, cluster) == nil {
				t.Errorf("%s: bit %d flipped: accepted", what, bit)
			}
		}
		for n := range len(raw) {
			if verify(raw[:n], cluster) == nil {
				t.Errorf("%s: cut to %d bytes: accepted", what, n)
			}
		}
	}
}

func FuzzClaimsHaveOneEncoding(f *testing.F) {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize))
	alive := must(f)(SignClaim(key, [32]byte{}, Claim{Incarnation: 1, Tags: [TagsDigestSize]byte{1}}))
	suspect := must(f)(SignClaim(key, [32]byte{}, Claim{Incarnation: 1, Accuser: [8]byte{1}}))
	f.Add(alive)
	f.Add(suspect)
	f.Add(must(f)(Claims{Digest: [32]byte{1}, Items: [][]byte{alive, suspect}}.Append(nil)))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if c, err := ParseClaim(raw); err == nil && !bytes.Equal(append(c.Claim.append(nil), raw[len(raw)-ed25519.SignatureSize:]...), raw) {
			t.Errorf("the claim %x is written as another", raw)
		}
		if c, err := ParseClaims(raw); err == nil && !bytes.Equal(must(t)(c.Append(nil)), raw) {
			t.Errorf("the claims %x are written as others", raw)
		}
	})
}
