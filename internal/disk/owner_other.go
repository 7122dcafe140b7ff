//go:build !unix

package disk

import "io/fs"

// Owner returns the user and the group of a file. ok is false on systems that have none.
func Owner(fs.FileInfo) (user, group int, ok bool) { return 0, 0, false }

// RemedyForRoot is for systems with such a user.
func RemedyForRoot(string, int) string { return "run this as that user" }
