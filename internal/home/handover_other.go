//go:build !unix

package home

import "errors"

// HandOver returns errors.ErrUnsupported, because this platform has no numeric user IDs.
func (StateDir) HandOver(int, int) error { return errors.ErrUnsupported }
