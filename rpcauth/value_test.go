package rpcauth

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/truststates"
)

func (c *testCluster) signValue(t testing.TB, token []byte, req ValueRequest) []byte {
	t.Helper()
	req.Cluster = c.trust.Cluster()
	return must(SignValue(testKey("ci"), token, req, start))
}

func TestValueRequestIsNoEventAndNeedsItsGrant(t *testing.T) {
	c := newCluster(t, "demo")
	token, verifier := c.token(t, "ci", "event:deploy"), NewVerifier(c.trust)
	raw := c.signValue(t, token, ValueRequest{Name: "deploy", Text: []byte("v1"), Above: 1 << 45})
	if got := must(verifier.VerifyValue(raw, start)); string(got.Text) != "v1" || got.Number != 1<<45+1 {
		t.Errorf("got %+v, want v1 with a number above the replaced value", got)
	}
	if _, err := verifier.VerifyValue(c.event(t, "ci", token, "deploy"), start); err == nil {
		t.Error("an event verifies as a value")
	}
	if _, err := verifier.VerifyEvent(c.signValue(t, token, ValueRequest{Name: "deploy", Text: []byte("v1")}), start); !errors.Is(err, ErrSignature) {
		t.Errorf("a value as an event: got %v, want ErrSignature", err)
	}
	_, err := verifier.VerifyValue(c.signValue(t, token, ValueRequest{Name: "other", Unset: true}), start)
	wantError(t, "another name", err, ErrGrant)
	_, err = verifier.VerifyValue(raw, start.Add(DefaultEventLife))
	wantError(t, "after its life", err, ErrExpired)
}

func TestInvalidValueRequestsAreRefused(t *testing.T) {
	for name, req := range map[string]ValueRequest{
		"empty text":        {Name: "deploy"},
		"long text":         {Name: "deploy", Text: []byte(strings.Repeat("x", MaxValueText+1))},
		"unset with a text": {Name: "deploy", Text: []byte("x"), Unset: true},
		"reserved name":     {Name: "_value", Text: []byte("x")},
	} {
		if req.Check() == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func FuzzChangedValueRequestDoesNotVerify(f *testing.F) {
	states := truststates.At(f, start)
	for number := range states {
		f.Add(uint8(number), 0, []byte{})
		f.Add(uint8(number), 40, []byte{1, 0x80})
	}
	f.Fuzz(func(t *testing.T, number uint8, offset int, mask []byte) {
		root := states[int(number)%len(states)].NewRoot(t)
		c := &testCluster{"demo", root, root.Trust()}
		verifier := NewVerifier(c.trust)
		genuine := c.signValue(t, c.token(t, "ci", "event:*"), ValueRequest{Name: "deploy", Text: []byte("v1")})
		raw := bytes.Clone(genuine)
		for i, bits := range mask {
			raw[(uint(offset)+uint(i))%uint(len(raw))] ^= bits
		}
		if _, err := verifier.VerifyValue(raw, start); (err == nil) != bytes.Equal(raw, genuine) {
			t.Errorf("got %v for %x", err, raw)
		}
	})
}
