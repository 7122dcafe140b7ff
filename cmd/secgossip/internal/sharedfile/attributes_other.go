//go:build !linux

package sharedfile

import "os"

// copyAttributes does nothing, because only the extended attributes of Linux are supported.
func copyAttributes(*os.File, string) error { return nil }
