package inbox

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/reply"
)

func TestHeldAnswersAreLimitedPerClientAndHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHolder()
		hold := func(ctx context.Context, client byte, count int) int32 {
			var answered atomic.Int32
			for range count {
				go func() {
					if h.Hold(ctx, [32]byte{client}, func() reply.Kind { return reply.Running }, func(reply.Kind) {}) {
						answered.Add(1)
					}
				}()
			}
			synctest.Wait()
			return answered.Load()
		}
		ctx, cancel := context.WithCancel(t.Context())
		got := []int32{hold(ctx, 0, maxHeldPerClient+1)}
		for client := range byte(4) {
			got = append(got, hold(ctx, client+1, maxHeldPerClient))
		}
		cancel()
		synctest.Wait()
		got = append(got, hold(t.Context(), 0, maxHeldPerClient))
		if want := []int32{1, 0, 0, 0, maxHeldPerClient, 0}; !slices.Equal(got, want) {
			t.Errorf("answers without a wait: got %v, want %v", got, want)
		}
	})
}

func TestHolderReportsEachStateOnceAndFindsUnannouncedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		states := []reply.Kind{reply.Busy, reply.Running, reply.Busy, reply.Answer}
		var got []reply.Kind
		isDue := NewHolder().Hold(t.Context(), [32]byte{},
			func() reply.Kind { return states[time.Since(begin)/(10*time.Second)] },
			func(kind reply.Kind) { got = append(got, kind) })
		if took := time.Since(begin); !isDue || !slices.Equal(got, states[:2]) || took > 31*time.Second {
			t.Errorf("got %v and the reports %v after %v, want true and %v within 31s", isDue, got, took, states[:2])
		}
	})
}
