//go:build !linux

package homedir

// LockedBy returns "", because this platform does not report the holder of a lock.
func (Home) LockedBy() string { return "" }
