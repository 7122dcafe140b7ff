package wire

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"slices"
	"testing"
)

// Agents of all releases verify these signatures, so the signed bytes must never change. Protocol 10.1.
func TestBareSignaturesCoverTheBytesOfTheProtocol(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	cluster, event, asker, nonce := [32]byte{1}, []byte("event"), [8]byte{2}, [NonceSize]byte{3}
	origin, digest := Origin{Node: [8]byte{4}, RunID: 5}, sha256.Sum256(event)

	marked, err := SignOrigin(key, cluster, OriginSequence{Origin: origin, Sequence: 6}, event)
	if err != nil {
		t.Fatal(err)
	}
	claim, err := SignClaim(key, cluster, Claim{Subject: origin, Incarnation: 7})
	if err != nil {
		t.Fatal(err)
	}
	vouch, err := SignVouch(key, cluster, asker, nonce)
	if err != nil {
		t.Fatal(err)
	}
	claimSize := len(claim) - ed25519.SignatureSize
	for label, row := range map[string]struct{ message, got []byte }{
		"secgossip/1 origin mark": {slices.Concat(digest[:], marked[:16]), marked[16:OriginSignatureSize]},
		"secgossip/1 claim":       {claim[:claimSize], claim[claimSize:]},
		"secgossip/1 vouch":       {slices.Concat(asker[:], nonce[:]), vouch[:]},
	} {
		want := ed25519.Sign(key, slices.Concat([]byte(label), []byte{0}, cluster[:], row.message))
		if !bytes.Equal(row.got, want) {
			t.Errorf("%s: got the signature %x, want %x", label, row.got, want)
		}
	}
}
