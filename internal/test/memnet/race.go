//go:build race

package memnet

import "runtime"

// OneProcessor sets GOMAXPROCS to 1 under the race detector, and otherwise does nothing. Call it from
// TestMain if synctest bubbles have many tickers. In Go 1.26, the detector crashes if timers of one bubble
// fire on two processors at once. Races are still found, because the detector tracks happens-before
// relations.
func OneProcessor() { runtime.GOMAXPROCS(1) }
