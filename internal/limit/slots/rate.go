package slots

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// RateLimit is a token bucket for each sender. It stores only the senders that were recently active. It is safe
// for concurrent use.
type RateLimit[K comparable] struct {
	count  int
	period time.Duration

	mu        sync.Mutex
	buckets   map[K]*rate.Limiter
	lastSweep time.Time // last removal of full buckets
}

// NewRateLimit returns a limit of count actions per period for each sender. A sender may use them at once.
func NewRateLimit[K comparable](count int, period time.Duration) *RateLimit[K] {
	return &RateLimit[K]{count: count, period: period, buckets: make(map[K]*rate.Limiter)}
}

// Allow reports whether the sender may act now. If so, it counts the action.
func (r *RateLimit[K]) Allow(sender K, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.lastSweep) >= r.period {
		r.lastSweep = now
		maps.DeleteFunc(r.buckets, func(_ K, bucket *rate.Limiter) bool {
			return bucket.TokensAt(now) >= float64(r.count)
		})
	}
	if r.buckets[sender] == nil {
		r.buckets[sender] = rate.NewLimiter(rate.Limit(float64(r.count)/r.period.Seconds()), r.count)
	}
	return r.buckets[sender].AllowN(now, 1)
}
