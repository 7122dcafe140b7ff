package keyring

import (
	"bytes"
	"fmt"
	"slices"
)

// SetStatement replaces the statement of epoch n, because keepers sign further statements during the lifetime of an
// epoch. The statement has at most MaxStatement bytes. The errors are ErrUnknownEpoch, ErrSize and ErrDestroyed.
func (k *Keyring) SetStatement(n uint64, statement []byte) error {
	k.change.Lock()
	defer k.change.Unlock()
	if k.isClosed {
		return ErrDestroyed
	}
	if len(statement) > MaxStatement {
		return fmt.Errorf("epoch %d: a statement of %d bytes: %w", n, len(statement), ErrSize)
	}
	next := k.state
	next.epochs = slices.Clone(k.epochs)
	for i := range next.epochs {
		if next.epochs[i].Number == n {
			next.epochs[i].Statement = bytes.Clone(statement)
			k.setState(next)
			return nil
		}
	}
	return fmt.Errorf("epoch %d: %w", n, ErrUnknownEpoch)
}
