//go:build !goexperiment.runtimesecret

package keyring

// withErasure calls f. With GOEXPERIMENT=runtimesecret it also erases the data that f leaves on the stack, in
// registers and in the heap.
func withErasure(f func()) { f() }
