//go:build !goexperiment.runtimesecret

package seal

// runAndErase calls f. With GOEXPERIMENT=runtimesecret it also erases what f leaves
// on the stack, in registers and in the heap.
func runAndErase(f func()) { f() }

// EraseUnusedKeys has nothing to do: what is garbage is not erased in this build.
func EraseUnusedKeys() {}
