//go:build !linux

package disk

import "os"

// SyncData flushes the data of a file to disk.
func SyncData(file *os.File) error { return file.Sync() }
