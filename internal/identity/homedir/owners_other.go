//go:build !unix

package homedir

import "errors"

// SetOwners returns errors.ErrUnsupported, because this platform has no numeric user IDs.
func (StateDir) SetOwners(int, int) error { return errors.ErrUnsupported }
