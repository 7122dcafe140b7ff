//go:build !linux

package disk

// isOutOfInodes always returns false on this platform.
func isOutOfInodes(string) bool { return false }
