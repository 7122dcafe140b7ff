package await

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

// absenceTracker records when hosts are reported as absent.
type absenceTracker struct {
	lightTracker
	absentAt map[string]time.Duration
}

func (k *absenceTracker) NoteChange(_ context.Context, c Change) error {
	for _, name := range c.Absent {
		k.absentAt[name] = time.Since(k.begin)
	}
	return nil
}

func TestHostThatFailsBeforeOrDuringTheWaitIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLightCluster(t, 3)
		c.hosts["n0"].isAbsent = true
		c.changeAfter(10*time.Second, "n1", func(h *lightHost) {
			h.isAbsent = true
			c.changes <- Change{Absent: []string{"n1"}}
		})
		tracker := &absenceTracker{lightTracker{
			begin: time.Now(), pending: map[string]bool{"n0": true, "n1": true, "n2": true},
			runningAt: map[string]time.Duration{},
		}, map[string]time.Duration{}}
		err := Wait(t.Context(), c, tracker, NewLimit(time.Minute))
		want := map[string]time.Duration{"n0": followDelay, "n1": 10 * time.Second}
		if err != nil || !maps.Equal(tracker.absentAt, want) {
			t.Errorf("got %v, %v, want %v", tracker.absentAt, err, want)
		}
	})
}
