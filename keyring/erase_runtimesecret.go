//go:build goexperiment.runtimesecret

package keyring

import "runtime/secret"

// withErasure calls f and then erases its stack and registers. The heap allocations of f are erased when they
// are garbage collected.
func withErasure(f func()) { secret.Do(f) }
