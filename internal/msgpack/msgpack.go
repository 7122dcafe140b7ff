// Package msgpack reads one object of MessagePack off a stream, as bytes for package codec,
// which takes memory for some lengths that are only claimed: 4 GiB for a time of 10 bytes.
package msgpack

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

var (
	// ErrTooLong says that an object has, or claims to have, more bytes than it may.
	ErrTooLong = errors.New("too long")
	// ErrMalformed says that something is no object of MessagePack, or an extension.
	ErrMalformed = errors.New("not an object of MessagePack")
)

// Append reads one object of at most so many bytes and appends it to dst, byte for byte. It
// reads no further, and waits for nothing that the object does not need. If the stream ends too
// early, the error is io.ErrUnexpectedEOF; others of the stream are returned as they are.
func Append(dst []byte, in *bufio.Reader, most int) ([]byte, error) {
	for objects := 1; objects > 0; objects-- { // those that are still to come
		first, err := in.ReadByte()
		if err != nil {
			return nil, toUnexpectedEOF(err)
		}
		dst = append(dst, first)
		most--
		bytes, more, length := decodeFormat(first)
		if length > 0 {
			var size [8]byte
			if _, err := io.ReadFull(in, size[8-length:]); err != nil {
				return nil, toUnexpectedEOF(err)
			}
			dst = append(dst, size[8-length:]...)
			most -= length
			claimed := int(min(binary.BigEndian.Uint64(size[:]), 1<<29)) // twice that fits every int
			bytes, more = bytes*claimed, more*claimed
		}
		if bytes < 0 {
			return nil, ErrMalformed
		}
		objects += more
		if bytes+objects-1 > most { // each object to come has a byte at least
			return nil, ErrTooLong
		}
		start := len(dst)
		dst = append(dst, make([]byte, bytes)...)
		if _, err := io.ReadFull(in, dst[start:]); err != nil {
			return nil, toUnexpectedEOF(err)
		}
		most -= bytes
	}
	return dst, nil
}

// decodeFormat says what follows the first byte of an object: so many bytes, and so many objects. With
// a length, that many bytes come first and hold a number, by which both are to be multiplied.
// bytes is negative for what is no object, or an extension.
func decodeFormat(first byte) (bytes, objects, length int) {
	switch b := int(first); {
	case b < 0x80, b >= 0xe0, b == 0xc0, b == 0xc2, b == 0xc3: // a small number, nil, false or true
		return 0, 0, 0
	case b < 0x90: // pairs
		return 0, 2 * (b & 0x0f), 0
	case b < 0xa0: // a list
		return 0, b & 0x0f, 0
	case b < 0xc0: // a text
		return b & 0x1f, 0, 0
	case b >= 0xc4 && b <= 0xc6: // bytes
		return 1, 0, 1 << (b - 0xc4)
	case b == 0xca, b == 0xcb: // a floating-point number
		return 4 << (b - 0xca), 0, 0
	case b >= 0xcc && b <= 0xcf: // a number without a sign
		return 1 << (b - 0xcc), 0, 0
	case b >= 0xd0 && b <= 0xd3: // and with one
		return 1 << (b - 0xd0), 0, 0
	case b >= 0xd9 && b <= 0xdb: // a text
		return 1, 0, 1 << (b - 0xd9)
	case b == 0xdc, b == 0xdd: // a list
		return 0, 1, 2 << (b - 0xdc)
	case b == 0xde, b == 0xdf: // pairs
		return 0, 2, 2 << (b - 0xde)
	}
	return -1, 0, 0
}

func toUnexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
