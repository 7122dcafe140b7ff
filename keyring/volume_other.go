//go:build !linux

package keyring

// onVolume returns false, because container volumes exist only on Linux.
func onVolume(string) bool { return false }
