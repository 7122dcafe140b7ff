//go:build !linux

package disk

import "errors"

// renameExclusive returns errors.ErrUnsupported on this platform.
func renameExclusive(_, _ string) error { return errors.ErrUnsupported }
