package slots

import (
	"testing"
	"time"
)

func TestEachSenderHasItsOwnRate(t *testing.T) {
	limit, now := NewRateLimit[string](10, time.Minute), time.Now()
	for _, step := range []struct {
		sender string
		pause  time.Duration
		want   int
	}{{"a", 0, 10}, {"b", 0, 10}, {"a", 0, 0}, {"a", 30 * time.Second, 5}, {"a", 30 * time.Second, 5}, {"a", time.Hour, 10}} {
		now = now.Add(step.pause)
		got := 0
		for range 100 {
			if limit.Allow(step.sender, now) {
				got++
			}
		}
		if got != step.want {
			t.Errorf("%s after %v: %d actions were allowed, want %d", step.sender, step.pause, got, step.want)
		}
	}
}

func TestIdleSendersAreForgotten(t *testing.T) {
	limit, now := NewRateLimit[string](1, time.Second), time.Now()
	limit.Allow("a", now)
	limit.Allow("b", now.Add(time.Second))
	if len(limit.buckets) != 1 {
		t.Errorf("%d senders are stored, want only the latest", len(limit.buckets))
	}
}
