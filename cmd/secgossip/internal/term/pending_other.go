//go:build !linux

package term

import "io"

// HasInput reports false, because it is implemented only for Linux.
func HasInput(io.Reader) bool { return false }
