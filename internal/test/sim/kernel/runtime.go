//go:build linux

package kernel

import (
	"runtime"
	"runtime/debug"
	"time"
	"unsafe"
)

// The next functions are in ../build/added/runtime.go.txt, which also describes them.

//go:linkname simRun runtime.simRun
func simRun(seed uint64, main func())

//go:linkname simDraws runtime.simDraws
func simDraws() uint64

//go:linkname simCollect runtime.simCollect
func simCollect()

//go:linkname simNewProcess runtime.simNewProcess
func simNewProcess(owner any, clockOffset *time.Duration) unsafe.Pointer

//go:linkname simOwner runtime.SimOwner
func simOwner() any

//go:linkname simSwitch runtime.SimSwitch
func simSwitch(process unsafe.Pointer) (former unsafe.Pointer)

//go:linkname simStop runtime.simStop
func simStop(process unsafe.Pointer, d time.Duration)

//go:linkname simContinue runtime.simContinue
func simContinue(process unsafe.Pointer)

// Run calls main in virtual time, and returns when main returns. The seed determines the order of goroutines, timers,
// select cases and map entries, and all random numbers. A program can call Run only once.
func Run(seed uint64, main func(*Network)) {
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	simRun(seed, func() { main(newNetwork(seed)) })
}

// collectGarbage runs the garbage collector if enough has happened since its last run. The usual collector would
// interrupt goroutines at points that the seed does not determine.
func (n *Network) collectGarbage() {
	const drawsPerCollection = 400_000
	if draws := simDraws(); draws-n.collectedAt > drawsPerCollection {
		n.collectedAt = draws
		defer simSwitch(simSwitch(nil))
		go func() { simCollect() }() // a function of package runtime would start outside of virtual time
	}
}
