// Package msgpack reads the raw bytes of one MessagePack object from a stream and enforces a size limit.
// Callers pass the result to package codec. Without this check, codec allocates memory for unverified
// lengths, such as 4 GiB for a timestamp of 10 bytes.
package msgpack

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

var (
	// ErrTooLong is returned if the actual or declared size of an object exceeds the limit.
	ErrTooLong = errors.New("too long")
	// ErrMalformed is returned if the input is invalid MessagePack or contains an extension type.
	ErrMalformed = errors.New("not a MessagePack object")
)

// Append reads one object from in and appends its bytes to dst unchanged. limit is the maximum size
// of the object. Append neither consumes nor waits for bytes after the object. It returns io.ErrUnexpectedEOF
// if the stream ends early, and other read errors unchanged.
func Append(dst []byte, in *bufio.Reader, limit int) ([]byte, error) {
	for objects := 1; objects > 0; objects-- { // number of objects left to read
		first, err := in.ReadByte()
		if err != nil {
			return nil, toUnexpectedEOF(err)
		}
		dst = append(dst, first)
		limit--
		bytes, more, length := decodeFormat(first)
		if length > 0 {
			var size [8]byte
			if _, err := io.ReadFull(in, size[8-length:]); err != nil {
				return nil, toUnexpectedEOF(err)
			}
			dst = append(dst, size[8-length:]...)
			limit -= length
			// Capped, so that twice the value fits a 32-bit int.
			claimed := int(min(binary.BigEndian.Uint64(size[:]), 1<<29))
			bytes, more = bytes*claimed, more*claimed
		}
		if bytes < 0 {
			return nil, ErrMalformed
		}
		objects += more
		if bytes+objects-1 > limit { // each remaining object needs at least one byte
			return nil, ErrTooLong
		}
		start := len(dst)
		dst = append(dst, make([]byte, bytes)...)
		if _, err := io.ReadFull(in, dst[start:]); err != nil {
			return nil, toUnexpectedEOF(err)
		}
		limit -= bytes
	}
	return dst, nil
}

// decodeFormat returns the number of bytes and of nested objects that follow the first byte of an object. If
// length is not zero, a length field of that many bytes comes first, and its value multiplies both numbers.
// bytes is negative for an invalid format or an extension type.
func decodeFormat(first byte) (bytes, objects, length int) {
	switch b := int(first); {
	case b < 0x80, b >= 0xe0, b == 0xc0, b == 0xc2, b == 0xc3: // fixint, nil, false or true
		return 0, 0, 0
	case b < 0x90: // fixmap
		return 0, 2 * (b & 0x0f), 0
	case b < 0xa0: // fixarray
		return 0, b & 0x0f, 0
	case b < 0xc0: // fixstr
		return b & 0x1f, 0, 0
	case b >= 0xc4 && b <= 0xc6: // bin
		return 1, 0, 1 << (b - 0xc4)
	case b == 0xca, b == 0xcb: // float
		return 4 << (b - 0xca), 0, 0
	case b >= 0xcc && b <= 0xcf: // uint
		return 1 << (b - 0xcc), 0, 0
	case b >= 0xd0 && b <= 0xd3: // int
		return 1 << (b - 0xd0), 0, 0
	case b >= 0xd9 && b <= 0xdb: // str
		return 1, 0, 1 << (b - 0xd9)
	case b == 0xdc, b == 0xdd: // array
		return 0, 1, 2 << (b - 0xdc)
	case b == 0xde, b == 0xdf: // map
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
