package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

var (
	errItemEmpty     = errors.New("an item is empty")
	errItemTruncated = errors.New("an item is truncated")
)

// appendItem appends a two-byte length and the item to dst. The item must not be empty or exceed the given
// limit in bytes.
func appendItem(dst, item []byte, limit int) ([]byte, error) {
	if len(item) == 0 {
		return dst, errItemEmpty
	}
	if len(item) > limit {
		return dst, fmt.Errorf("an item of %d bytes, at most %d: %w", len(item), limit, ErrTooLarge)
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(item)))
	return append(dst, item...), nil
}

// nextItem returns the first item of a list and the remaining bytes. The item must not be empty or exceed the given
// limit in bytes.
func nextItem(list []byte, limit int) (item, rest []byte, err error) {
	if len(list) < LengthSize {
		return nil, nil, errItemTruncated
	}
	size := int(binary.BigEndian.Uint16(list))
	list = list[LengthSize:]
	switch {
	case size == 0:
		return nil, nil, errItemEmpty
	case size > limit:
		return nil, nil, fmt.Errorf("an item of %d bytes, at most %d: %w", size, limit, ErrTooLarge)
	case size > len(list):
		return nil, nil, errItemTruncated
	}
	return list[:size:size], list[size:], nil
}
