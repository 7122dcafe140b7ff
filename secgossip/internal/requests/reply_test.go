package requests

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestALongReplyComesByStream(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		raw := bytes.Repeat([]byte("x"), wire.MaxReplyRaw)
		if err := a.SendReply(t.Context(), b.peer, raw); err != nil {
			t.Fatal(err)
		}
		if len(b.replies) != 1 || !bytes.Equal(b.replies[0], raw) {
			t.Errorf("b has %d replies, want the one that was sent", len(b.replies))
		}
		if err := a.SendReply(t.Context(), b.peer, append(raw, 'x')); !errors.Is(err, wire.ErrFrameSize) {
			t.Errorf("a longer one: got %v, want ErrFrameSize", err)
		}
	})
}

// The sender of a refused reply gets an error and can try again.
func TestAReplyThatIsNotTakenIsRefused(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		b.isFull = true
		var refusal wire.Refusal
		if err := a.SendReply(t.Context(), b.peer, []byte("x")); !errors.Is(err, ErrNotTaken) || !errors.As(err, &refusal) {
			t.Errorf("got %v, want a refusal", err)
		}
		b.isFull = false
		if err := a.SendReply(t.Context(), b.peer, []byte("x")); err != nil {
			t.Errorf("the next time: %v", err)
		}
	})
}

// Threat C10: a member that opens reply streams and sends nothing holds only a few slots, for a limited time.
func TestOneMemberHoldsFewReplySlots(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		for range repliesPerMember {
			ctx, cancel := context.WithTimeout(t.Context(), frameTimeout)
			defer cancel()
			conn, err := a.open(ctx, b.peer, wire.PurposeReply)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
		}
		synctest.Wait()
		if err := a.SendReply(t.Context(), b.peer, []byte("x")); !errors.Is(err, ErrNotTaken) {
			t.Errorf("one more: got %v, want ErrNotTaken", err)
		}
		synctest.Sleep(frameTimeout)
		if err := a.SendReply(t.Context(), b.peer, []byte("x")); err != nil {
			t.Errorf("when the silent ones are cut off: %v", err)
		}
		if len(b.replies) != 1 {
			t.Errorf("b has %d replies, want 1", len(b.replies))
		}
	})
}
