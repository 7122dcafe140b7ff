//go:build !linux && !darwin && !windows

package term

// DiscardInput does nothing on this platform.
func DiscardInput(int) {}

// EnableEscapes does nothing, because all terminals of this platform interpret escape sequences.
func EnableEscapes() {}
