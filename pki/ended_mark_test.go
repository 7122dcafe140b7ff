package pki

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
)

// The host has accepted web-1 before a trust list omitted it. Later the key that signed web-1 ends. The attacker
// signs the same identity again, now with the mark.
func TestEndedKeyCannotAddTheMarkToAnAcceptedNode(t *testing.T) {
	for _, how := range []string{"retired keeper", "banned keeper", "replaced root", "issuer of a replaced root"} {
		t.Run(how, func(t *testing.T) {
			f := newEndedFixture(t, how)
			lists := f.trust.lists
			f.trust.lists = listSet{}
			need(f.trust.VerifyCredential(f.genuine.Credential, testNow))(t)
			f.trust.lists = lists
			f.trust.lists.nodes = nil

			invited := nodeRequest()
			invited.Name, invited.Roles = "web-2", nil
			honest := need(f.attacker.Node(invited, testNow))(t)
			need(f.trust.VerifyCredential(honest.Credential, testNow))(t)
			f.end()
			f.wantMember("a node that was accepted with the mark", honest, true)

			forged := f.forge(testNow)
			_, credentialErr := f.trust.VerifyCredential(forged.Credential, forgedAt)
			_, chainErr := f.trust.VerifyChain(mustParseAll(t, forged.Chain), forgedAt, KindNode)
			if !errors.Is(credentialErr, ErrSignerRevoked) || !errors.Is(chainErr, ErrSignerRevoked) {
				t.Errorf("got %v for the credential and %v for the chain, want ErrSignerRevoked", credentialErr, chainErr)
			}
		})
	}
}

func TestNodeThatAnEarlierReleaseHasAcceptedOutlivesItsSigner(t *testing.T) {
	f := newEndedFixture(t, "retired keeper")
	invited := nodeRequest()
	invited.Name, invited.Roles = "web-2", nil
	issued := need(f.attacker.Node(invited, testNow))(t)
	c, signer := f.read(issued), f.issuer.KeyID()
	digest := sha256.Sum256(slices.Concat(
		binary.BigEndian.AppendUint64([]byte{byte(KindNode)}, uint64(c.NotBefore.Unix())), c.SigningKey, []byte(c.Name)))
	entry := binary.BigEndian.AppendUint64(slices.Concat(signer[:], digest[:16]), uint64(c.NotAfter.Unix()))
	if err := f.trust.Accept(entry, testNow); err != nil {
		t.Fatal(err)
	}
	f.end()
	f.wantMember("with the entry of an earlier release", issued, true)
}
