package netprocess

import (
	"runtime/debug"
	"time"
)

// Startup allocates about 5 MiB, and Go starts its first garbage collection at 4 MiB. That collection would delay the
// first calls by several milliseconds. startGCPercent raises the threshold to 8 MiB for startDuration.
const (
	startGCPercent = 200
	startDuration  = time.Second
)

// PostponeFirstCollection postpones the first garbage collection of the network process.
func PostponeFirstCollection() {
	usual := debug.SetGCPercent(startGCPercent)
	time.AfterFunc(startDuration, func() { debug.SetGCPercent(usual) })
}
