package netprocess

import (
	"runtime/debug"
	"time"

	"github.com/secgossip/secgossip/internal/rpc"
)

// Startup allocates about 5 MiB, and Go starts its first garbage collection at 4 MiB. That collection would delay the
// first calls by several milliseconds. startGCPercent raises the threshold to 8 MiB for startDuration.
const (
	startGCPercent = 200
	startDuration  = time.Second
)

// SpeedUpStart postpones the first garbage collection of the network process. It also builds, in the background, the
// tables that libraries would otherwise build at their first use.
func SpeedUpStart() {
	usual := debug.SetGCPercent(startGCPercent)
	time.AfterFunc(startDuration, func() { debug.SetGCPercent(usual) })
	go rpc.BuildTables()
}
