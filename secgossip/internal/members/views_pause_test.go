package members

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestNewDifferenceEndsThePauseOfPushPulls(t *testing.T) {
	lasting := difference{other: [wire.MembersDigestSize]byte{1}}
	v := &Views{syncedDifference: lasting, syncedAt: time.Now()}
	v.syncCount.Store(100)
	if !v.isPausedFor(lasting) {
		t.Error("after 100 push/pulls without a change: got no pause, want a pause")
	}
	if v.isPausedFor(difference{other: [wire.MembersDigestSize]byte{2}}) {
		t.Error("after a new difference: got a pause, want no pause")
	}
}
