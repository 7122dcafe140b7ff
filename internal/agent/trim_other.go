//go:build !linux

package agent

// keepTrim does nothing on this system.
func startTrimming() (stop func()) { return func() {} }
