// Package kernel simulates machines for the simulator: processes, signals, clocks, disks and sockets.
//
// Each goroutine belongs to a Process. The standard library passes the system calls of that goroutine to the methods
// of its Process. That needs the changes that internal/test/sim/build makes to the standard library.
//
// Goroutines switch only where they block, so the package needs no locks.
package kernel
