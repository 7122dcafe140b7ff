package slots

import (
	"iter"
	"sync"
)

// ForEach calls f for each pair of items in a goroutine of its own, and waits for all calls. At most limit calls
// run at the same time.
func ForEach[K, V any](items iter.Seq2[K, V], limit int, f func(K, V)) {
	var running sync.WaitGroup
	tokens := make(chan struct{}, limit)
	for key, value := range items {
		tokens <- struct{}{}
		running.Go(func() {
			defer func() { <-tokens }()
			f(key, value)
		})
	}
	running.Wait()
}
