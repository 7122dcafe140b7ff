package retry

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Other events in a select loop do not delay a retry.
func TestBusyLoopRepeatsAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := time.NewTicker(time.Millisecond)
		defer busy.Stop()
		timer := NewTimer(time.Second, 4*time.Second)
		timer.RecordFailure()
		var pauses []time.Duration
		for last := time.Now(); len(pauses) < 5; {
			select {
			case <-busy.C:
			case <-timer.C:
				pauses = append(pauses, time.Since(last))
				last = time.Now()
				timer.RecordFailure()
			}
		}
		for i, want := range []time.Duration{1, 2, 4, 4, 4} {
			want *= time.Second
			if pauses[i] < want/2 || pauses[i] > want*3/2 {
				t.Errorf("pause %d: got %v, want %v or a half less or more", i+1, pauses[i], want)
			}
		}
		timer.RecordSuccess()
		if timer.C != nil {
			t.Error("another attempt is due after one that succeeded")
		}
		begun := time.Now()
		timer.RecordFailure()
		<-timer.C
		if time.Since(begun) > 3*time.Second/2 {
			t.Errorf("got a pause of %v after a success, want the first again", time.Since(begun))
		}
	})
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begun := time.Now()
		if !Sleep(ctx, time.Second/2) || time.Since(begun) != time.Second/2 {
			t.Errorf("got %v, want half a second", time.Since(begun))
		}
		if Sleep(ctx, time.Hour) || time.Since(begun) != time.Second {
			t.Errorf("got %v, want the end of the context after a second", time.Since(begun))
		}
		if Sleep(ctx, 0) {
			t.Error("a context that has ended was not noticed")
		}
	})
}

func TestLastingProblemIsRepeatedRarely(t *testing.T) {
	var r Reminder
	now := time.Unix(1e9, 0)
	full, missing := errors.New("disk full"), errors.New("no such file")
	first, second := errors.New("read udp 192.0.2.1:53412->192.0.2.53:53: i/o timeout"), errors.New("read udp 192.0.2.1:53413->192.0.2.53:53: i/o timeout")
	for i, step := range []struct {
		after time.Duration
		err   error
		want  bool
	}{
		{0, full, true},
		{time.Minute, full, false},
		{time.Minute, missing, true},
		{RemindEvery - time.Second, missing, false},
		{time.Second, missing, true},
		{0, nil, false},
		{0, missing, true},
		{0, first, true},
		{time.Minute, second, false},
	} {
		now = now.Add(step.after)
		if got := r.IsDue(step.err, now); got != step.want {
			t.Errorf("step %d, %v: got %v, want %v", i, step.err, got, step.want)
		}
	}
}
