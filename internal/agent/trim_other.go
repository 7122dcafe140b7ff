//go:build !linux

package agent

// startTrimming does nothing on this platform.
func startTrimming() (stop func()) { return func() {} }
