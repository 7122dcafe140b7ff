//go:build !cgo

package sandbox

// shimEnvironment restricts the shim to one processor, because its work is sequential. For each further
// processor, the Go runtime could allocate 256 KiB at any time, even after the run's memory limit applies.
// The program does not inherit this environment.
var shimEnvironment = []string{"GOMAXPROCS=1", "GODEBUG=containermaxprocs=0,updatemaxprocs=0"}
