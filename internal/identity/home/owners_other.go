//go:build !unix

package home

import "errors"

// SetOwners returns errors.ErrUnsupported, because this platform has no numeric user IDs.
func (StateDir) SetOwners(int, int) error { return errors.ErrUnsupported }
