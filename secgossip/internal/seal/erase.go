//go:build !goexperiment.runtimesecret

package seal

// runAndErase calls f. With GOEXPERIMENT=runtimesecret it also erases the data that f leaves on the stack, in
// registers and in the heap.
func runAndErase(f func()) { f() }

// EraseUnusedKeys does nothing, because this build does not erase garbage.
func EraseUnusedKeys() {}
