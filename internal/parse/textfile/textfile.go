// Package textfile normalizes text that editors and shells have saved in different ways. It accepts UTF-8 with or
// without a byte-order mark, UTF-16 with a byte-order mark, and LF, CRLF or CR line endings.
//
// Every file that a user may have edited is read through this package. [Decode] converts a whole file, and
// [LineReader] converts a stream.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrEncoding is returned if the input is binary or has an unsupported encoding. Errors that wrap it contain
// the line number, but never the content.
var ErrEncoding = errors.New("not UTF-8 text; save the file as UTF-8")

const byteOrderMark = '\uFEFF'

// MaxDecodedSize returns the maximum number of bytes that AppendDecoded writes for an input of the given size. A
// character with two bytes in UTF-16 can need three bytes in UTF-8.
func MaxDecodedSize(size int) int { return size + size/2 }

// Decode converts text to UTF-8 without a byte-order mark and with \n line endings. It recognizes UTF-16 only by its
// byte-order mark. Errors wrap ErrEncoding.
func Decode(raw []byte) ([]byte, error) {
	return AppendDecoded(make([]byte, 0, MaxDecodedSize(len(raw))), raw)
}

// AppendDecoded is like Decode, but appends to dst. If dst has MaxDecodedSize(len(raw)) spare capacity, AppendDecoded
// makes no other copy, so it is suitable for secrets.
func AppendDecoded(dst, raw []byte) ([]byte, error) {
	next := utf8Rune
	switch {
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		next = utf16Decoder(binary.LittleEndian)
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}):
		next = utf16Decoder(binary.BigEndian)
	}
	line, previous := 1, '\n'
	for len(raw) > 0 {
		r, size := next(raw)
		if size == 0 || r == 0 { // NUL indicates a binary file or UTF-16 without a byte-order mark
			return nil, fmt.Errorf("line %d: %w", line, ErrEncoding)
		}
		raw = raw[size:]
		switch {
		case r == byteOrderMark && (previous == '\n' || previous == '\r'):
			continue // concatenated files each have a byte-order mark
		case r == '\n' && previous == '\r':
			previous = r
			continue
		case r == '\n' || r == '\r':
			dst = append(dst, '\n')
			line++
		default:
			dst = utf8.AppendRune(dst, r)
		}
		previous = r
	}
	return dst, nil
}

// utf8Rune returns the first character of text and its size. The size is 0 for invalid input.
func utf8Rune(text []byte) (rune, int) {
	r, size := utf8.DecodeRune(text)
	if r == utf8.RuneError && size == 1 {
		return r, 0
	}
	return r, size
}

// utf16Decoder returns the equivalent of utf8Rune for UTF-16 in the given byte order.
func utf16Decoder(order binary.ByteOrder) func(text []byte) (rune, int) {
	return func(text []byte) (rune, int) {
		if len(text) < 2 {
			return utf8.RuneError, 0
		}
		r := rune(order.Uint16(text))
		if !utf16.IsSurrogate(r) {
			return r, 2
		}
		if len(text) < 4 {
			return utf8.RuneError, 0
		}
		r = utf16.DecodeRune(r, rune(order.Uint16(text[2:])))
		if r == utf8.RuneError {
			return r, 0
		}
		return r, 4
	}
}

// TrimLines removes the leading and trailing white space of every line, in place. Pasted text is often indented.
func TrimLines(text []byte) []byte {
	out := text[:0]
	for line := range bytes.Lines(text) {
		ended := line[len(line)-1] == '\n'
		out = append(out, bytes.TrimSpace(line)...)
		if ended {
			out = append(out, '\n')
		}
	}
	return out
}
