//go:build !linux

package secgossip

// keepFilesInMemory does nothing, because only Linux has /dev/shm.
func keepFilesInMemory() {}
