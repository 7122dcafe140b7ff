//go:build cgo

package sandbox

// shimEnvironment is empty in a build with cgo, where each thread needs 8 MiB of stack. With several
// processors, the Go runtime starts its threads early, before the run's memory limit applies.
var shimEnvironment = []string{}
