package requests

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A firewall drops all traffic to a member. The pull must fail early, so that another member can be asked.
func TestPullFromAnUnreachableMemberFailsEarly(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		b.isSilent = true
		begun := time.Now()
		if _, err := a.Pull(t.Context(), b.peer, [32]byte{1}, 5_000); err == nil || time.Since(begun) > payloadTimeout/3 {
			t.Errorf("it took %v, %v", time.Since(begun), err)
		}
	})
}

func TestPayloadOfAHostThatCannotBeDialledComesByPackets(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		b.isRefusing, a.isLossy, b.isLossy = true, true, true
		pull := func(payload []byte, size int) ([]byte, error) {
			return a.Pull(t.Context(), b.peer, sha256.Sum256(payload), size)
		}
		for _, size := range []int{600, wire.PartSize, 5_000, wire.MaxLargePayload} {
			payload := make([]byte, size)
			for i := range payload {
				payload[i] = byte(i / 100)
			}
			b.payload = func() []byte { return payload }
			begun := time.Now()
			got, err := pull(payload, size)
			if err != nil || !bytes.Equal(got, payload) {
				t.Errorf("%d bytes: got %d, %v", size, len(got), err)
			}
			if took := time.Since(begun); took > payloadTimeout {
				t.Errorf("%d bytes took %v", size, took)
			}
			if got, err := pull([]byte("another"), size); got != nil || err == nil {
				t.Errorf("another payload of %d bytes is accepted: %v", size, err)
			}
		}
		b.payload = func() []byte { return nil }
		begun := time.Now()
		if _, err := pull(nil, 5_000); !errors.Is(err, syscall.ECONNREFUSED) || time.Since(begun) > 5*time.Second {
			t.Errorf("of a member without the payload: %v after %v", err, time.Since(begun))
		}
	})
}

// All members request the payload of an event at the same time.
func TestBurstOfPartsRequestsIsAnsweredWithinItsLimit(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		for range maxPartsSenders {
			b.partsSenders <- struct{}{}
		}
		for i := range 2 * maxWaitingPartsRequests {
			from := &guard.Peer{Name: pki.Name(strconv.Itoa(i))}
			b.peers[from.Name] = a
			if err := b.answerParts(from, 0, wire.PartsRequest{Bitmap: 1}.Append(nil)); err != nil {
				t.Fatal(err)
			}
		}
		<-b.partsSenders
		synctest.Wait()
		if b.requestCount != maxWaitingPartsRequests {
			t.Errorf("b has answered %d requests, want %d", b.requestCount, maxWaitingPartsRequests)
		}
	})
}
