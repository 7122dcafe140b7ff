//go:build !linux

package disk

// takesNoFiles is not known here.
func isOutOfInodes(string) bool { return false }
