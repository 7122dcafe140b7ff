package requests

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestAPayloadIsPulledByStream(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		payload := bytes.Repeat([]byte("x"), wire.MaxLargePayload)
		b.queuedPayloads = [][]byte{payload}
		got, err := a.Pull(t.Context(), b.peer, sha256.Sum256(payload), len(payload))
		if err != nil || !bytes.Equal(got, payload) {
			t.Errorf("got %d bytes, %v", len(got), err)
		}
		var refusal wire.Refusal
		if _, err := a.Pull(t.Context(), b.peer, sha256.Sum256(payload), len(payload)); !errors.As(err, &refusal) || refusal.Code != wire.RefusedUnknown {
			t.Errorf("one that is not there: got %v, want a refusal", err)
		}
	})
}

// Threat C04, C07: a member sends a payload with a different size or content than announced.
func TestAnotherPayloadThanTheAnnouncedIsRefused(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		payload := bytes.Repeat([]byte("x"), 1000)
		for what, test := range map[string]struct {
			lie  []byte
			want error
		}{
			"more":    {make([]byte, 1001), wire.ErrFrameSize},
			"all":     {make([]byte, wire.MaxLargePayload), wire.ErrFrameSize},
			"less":    {payload[:999], errPayloadMismatch},
			"another": {make([]byte, 1000), errPayloadMismatch},
		} {
			b.payload = func() []byte { return test.lie }
			if got, err := a.Pull(t.Context(), b.peer, sha256.Sum256(payload), len(payload)); !errors.Is(err, test.want) || got != nil {
				t.Errorf("%s: got %d bytes and %v, want %v", what, len(got), err, test.want)
			}
		}
		b.payload = func() []byte { return payload }
		if _, err := a.Pull(t.Context(), b.peer, sha256.Sum256(payload), len(payload)+1); !errors.Is(err, errPayloadMismatch) {
			t.Errorf("of another size than the event says: got %v, want %v", err, errPayloadMismatch)
		}
	})
}

// Threat C10: a member that requests payloads and never reads them holds only a few slots, for a limited
// time.
func TestOneMemberHoldsFewPayloadSlots(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		payload := bytes.Repeat([]byte("x"), wire.MaxLargePayload)
		digest := sha256.Sum256(payload)
		b.queuedPayloads = [][]byte{payload, payload, payload}
		for range payloadsPerMember {
			ctx, cancel := context.WithTimeout(t.Context(), 2*payloadTimeout)
			defer cancel()
			conn, err := a.open(ctx, b.peer, wire.PurposePayload)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := wire.WriteFrame(conn, wire.FramePayloadRequest, digest[:]); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		var refusal wire.Refusal
		if _, err := a.Pull(t.Context(), b.peer, digest, len(payload)); !errors.As(err, &refusal) || refusal.Code != wire.RefusedBusy {
			t.Errorf("one more: got %v, want a refusal", err)
		}
		synctest.Sleep(payloadTimeout)
		if _, err := a.Pull(t.Context(), b.peer, digest, len(payload)); err != nil {
			t.Errorf("when the silent ones are cut off: %v", err)
		}
		if b.requestCount != 3 {
			t.Errorf("b was asked for %d payloads, want 3", b.requestCount)
		}
	})
}
