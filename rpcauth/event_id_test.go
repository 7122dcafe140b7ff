package rpcauth

import (
	"crypto/ed25519"
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/cose"
)

// Threat K33.
func TestEventIDOfAnotherClientIsRefused(t *testing.T) {
	c := newCluster(t, "prod")
	v, req := NewVerifier(c.trust), EventRequest{Cluster: c.trust.Cluster(), Name: "deploy"}
	id := must(v.VerifyEvent(must(SignEvent(testKey("ops"), c.token(t, "ops", "admin"), req, start)), start)).ID
	verifyWithID := func(id [16]byte) error {
		body := must(req.eventBodyOf(c.token(t, "ci", "event:deploy"), start))
		body.ID = id[:]
		_, err := v.VerifyEvent(must(cose.SignBody(testKey("ci"), cose.Context(eventLabel, req.Cluster), body)), start)
		return err
	}
	inverted, ofBatch := id, id
	ofBatch[15]++
	for i := range inverted {
		inverted[i] ^= 0xff
	}
	wantError(t, "the same id", verifyWithID(id), ErrMalformed)
	wantError(t, "another id of that batch", verifyWithID(ofBatch), ErrMalformed)
	wantError(t, "the inverted id", verifyWithID(inverted), ErrMalformed)
	if err := verifyWithID([16]byte([]byte("16 bytes, random"))); err != nil {
		t.Errorf("the id of an earlier release: got %v, want no error", err)
	}
}

func TestEventIDsFollowTheProtocolDocument(t *testing.T) {
	c, key := newCluster(t, "prod"), testKey("ops")
	token, req := c.token(t, "ops", "admin"), EventRequest{Cluster: c.trust.Cluster(), Name: "deploy"}
	for _, payloads := range [][][]byte{nil, {{1}, {2}}} {
		req.Payloads = payloads
		id := must(NewVerifier(c.trust).VerifyEvent(must(SignEvent(key, token, req, start)), start)).ID
		sum := sha256.Sum256(slices.Concat([]byte("secgossip/1 event"), key.Public().(ed25519.PublicKey), id[:7]))
		if want := append([]byte{0x5e, 0xc9, 0x05, 0x1d}, sum[:4]...); !slices.Equal(id[7:15], want) {
			t.Errorf("with %d payloads: got the id %x, want %x from byte 7", len(payloads), id, want)
		}
	}
}
