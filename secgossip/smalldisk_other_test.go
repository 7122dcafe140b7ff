//go:build !linux

package secgossip

import (
	"errors"
	"testing"
)

// smallDisk is supported only on Linux.
type smallDisk struct{ folder string }

func newSmallDisk(*testing.T) (*smallDisk, error) { return nil, errors.ErrUnsupported }
func (*smallDisk) fill(int) error                 { return errors.ErrUnsupported }
func (*smallDisk) clear() error                   { return errors.ErrUnsupported }
