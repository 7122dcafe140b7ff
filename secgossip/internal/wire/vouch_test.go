package wire

import (
	"bytes"
	"crypto/ed25519"
	"testing"
)

func TestVouchHoldsForItsSubjectAskerAndProbeOnly(t *testing.T) {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize))
	subject, cluster, asker := [32]byte(key.Public().(ed25519.PublicKey)), [32]byte{1}, [8]byte{2}
	v := Vouch{Step: VouchProof, Peer: [8]byte{3}, Nonce: [NonceSize]byte{0, 0, 1, 2, 9}}
	var err error
	if v.Signature, err = SignVouch(key, cluster, asker, v.Nonce); err != nil {
		t.Fatal(err)
	}
	again, err := ParseVouch(v.Append(nil))
	if err != nil || again != v || again.Sequence() != 258 || !again.Verify(subject, cluster, asker) {
		t.Errorf("got %+v, %v; want %+v, and that it verifies", again, err, v)
	}
	other := v
	other.Nonce[15]++
	if v.Verify([32]byte{1}, cluster, asker) || v.Verify(subject, [32]byte{2}, asker) || v.Verify(subject, cluster, [8]byte{4}) || other.Verify(subject, cluster, asker) {
		t.Error("it holds for another subject, cluster, asker or probe")
	}
}

func FuzzVouchHasOneEncoding(f *testing.F) {
	for step := range VouchStep(6) {
		f.Add(Vouch{Step: step}.Append(nil))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		if v, err := ParseVouch(raw); err == nil && !bytes.Equal(v.Append(nil), raw) {
			t.Errorf("the vouch %x is written as another", raw)
		}
	})
}
