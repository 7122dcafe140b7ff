//go:build !unix

package disk

import "io/fs"

// Owner returns the user and group IDs of a file. ok is always false on this platform.
func Owner(fs.FileInfo) (user, group int, ok bool) { return 0, 0, false }

// RemedyForRoot returns a generic hint, because this platform has no root user.
func RemedyForRoot(string, int) string { return "run this as that user" }
