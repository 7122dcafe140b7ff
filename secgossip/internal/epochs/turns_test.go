package epochs

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The first keeper does a due task at once. Every other keeper waits TakeoverDelay for each preceding keeper,
// each time that the task becomes due.
func TestKeepersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for before := range 3 {
			turns := new(keeperTurns)
			for range 2 {
				due := time.Now()
				for !turns.shouldAct(taskRotate, true, before) && time.Since(due) < time.Hour {
					time.Sleep(time.Second)
				}
				if got, want := time.Since(due), time.Duration(before)*TakeoverDelay; got != want {
					t.Errorf("with %d keepers before it a keeper waits for %v, want %v", before, got, want)
				}
				time.Sleep(time.Hour)
				turns.shouldAct(taskRotate, false, before)
			}
		}
	})
}

// Without the tested rule, two keepers with different revocations would replace each other's epochs forever.
func TestLaterKeeperRotatesOnceForTheSameRevocations(t *testing.T) {
	turns := new(keeperTurns)
	turns.rotatedFor = [wire.RevocationsDigestSize]byte{1}
	for _, test := range []struct {
		reason string
		sum    byte
		before int
		want   bool
	}{
		{reasonRevocation, 1, 1, true},
		{reasonRevocation, 2, 1, false}, // the revocations have changed since the rotation
		{reasonRevocation, 1, 0, false}, // the first keeper always rotates
		{"age", 1, 1, false},
	} {
		if got := turns.hasRotatedFor(test.reason, [wire.RevocationsDigestSize]byte{test.sum}, test.before); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestLastingFailureOfAKeeperIsLoggedOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		turns, logger := new(keeperTurns), slog.New(slog.NewTextHandler(&log, nil))
		for range 2 * time.Hour / KeeperCheckInterval {
			turns.noteAttempt(taskRotate, logger, "rotation failed", errors.New("disk full"))
			time.Sleep(KeeperCheckInterval)
		}
		if got := strings.Count(log.String(), "rotation failed"); got != 2 {
			t.Errorf("in two hours it is logged %d times, want twice", got)
		}
	})
}
