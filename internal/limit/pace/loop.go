package pace

import (
	"context"
	"iter"
	"time"
)

// WakeLoop signals the loop that receives from c, and never blocks. c must have a buffer of one, so that
// several signals merge into one pending signal.
func WakeLoop(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// TickFromNow returns an iterator that yields at once, and then at each tick of the interval until ctx ends.
func TickFromNow(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for now := time.Now(); yield(now); {
			select {
			case <-ctx.Done():
				return
			case now = <-ticker.C:
			}
		}
	}
}
