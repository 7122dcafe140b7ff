package transport

import (
	"errors"
	"testing"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestKeeperAnswersARenewalByStream(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		b.certificates.renew = func(request []byte) ([]byte, error) {
			if string(request) == "busy" {
				return nil, errors.New("busy")
			}
			return append([]byte("for "), request...), nil
		}
		keeper := a.peerOf(b)
		if got, err := a.Renew(t.Context(), keeper, []byte("a")); err != nil || string(got) != "for a" {
			t.Errorf("got %q (%v)", got, err)
		}
		var refusal wire.Refusal
		if got, err := a.Renew(t.Context(), keeper, []byte("busy")); !errors.As(err, &refusal) || refusal.Code != wire.RefusedBusy {
			t.Errorf("of a keeper that cannot sign: got %q (%v)", got, err)
		}
		if got, err := b.Renew(t.Context(), b.peerOf(a), []byte("b")); !errors.As(err, &refusal) || refusal.Code != wire.RefusedUnknown {
			t.Errorf("of a node that is no keeper: got %q (%v)", got, err)
		}
		if _, err := a.Renew(t.Context(), keeper, make([]byte, wire.MaxRenewal+1)); !errors.Is(err, wire.ErrFrameSize) {
			t.Errorf("too long a request: got %v", err)
		}
	})
}
