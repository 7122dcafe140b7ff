//go:build goexperiment.runtimesecret

package seal

import (
	"runtime"
	"runtime/secret"
)

// runAndErase calls f, and then erases its stack and registers. The runtime erases the allocations of f, such
// as expanded AES keys, when it collects them.
func runAndErase(f func()) { secret.Do(f) }

// EraseUnusedKeys runs the garbage collector, which erases the keys of removed epochs and peers. An idle
// agent would otherwise keep them for up to two minutes. The call takes a few milliseconds.
func EraseUnusedKeys() { runtime.GC() }
