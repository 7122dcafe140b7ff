//go:build !linux

package keyring

// Harden does nothing on this system. memguard itself disables core dumps where the system has a limit for
// them. Run agents on Linux.
func Harden(buffers int) error { return nil }

// tryLock always succeeds on this system. If locking fails later, memguard panics.
func tryLock(size int) error { return nil }

// isLockingRefused returns false, because only Linux has filters that refuse mlock.
func isLockingRefused(error) bool { return false }
