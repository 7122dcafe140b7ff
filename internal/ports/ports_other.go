//go:build !linux

package ports

// Program cannot tell on this system.
func Program(string) string { return "" }

// Listener cannot tell on this system.
func Listener(string) string { return "" }

// Parent cannot tell on this system.
func Parent(string) string { return "" }

// Process cannot tell on this system.
func Process(string) string { return "" }

// FirstFree is 0: no agent changes its user on this system.
func FirstUnprivileged() uint16 { return 0 }
