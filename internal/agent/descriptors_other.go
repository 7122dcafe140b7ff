//go:build !unix

package agent

// checkDescriptors returns nil, because this platform has no limit on open files.
func checkDescriptors(int) error { return nil }
