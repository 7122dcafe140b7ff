// Package textfile reads text as editors, shells and other programs save it: with or
// without a byte-order mark, in UTF-8 or UTF-16, with the line ends of any system.
// Every file that a person may have written goes through it, so that it means the
// same however it was saved.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrEncoding says that a file is no text, or text in an encoding that nothing in it
// names. The errors that wrap it give the line and quote nothing.
var ErrEncoding = errors.New("not UTF-8 text; save the file as UTF-8")

const byteOrderMark = '\uFEFF' // the byte-order mark

// Room is how many bytes Append needs at most for text of this size: a character that
// has two bytes in UTF-16 may have three in UTF-8.
func Room(size int) int { return size + size/2 }

// Decode returns text as UTF-8 without a byte-order mark, in which every line end is \n.
// UTF-16 needs its mark to be recognised. The error is ErrEncoding.
func Decode(raw []byte) ([]byte, error) {
	return Append(make([]byte, 0, Room(len(raw))), raw)
}

// Append is Decode for secrets: it appends to dst and makes no other copy if dst has
// Room.
func Append(dst, raw []byte) ([]byte, error) {
	next := utf8Rune
	switch {
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		next = utf16Rune(binary.LittleEndian)
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}):
		next = utf16Rune(binary.BigEndian)
	}
	line, previous := 1, '\n'
	for len(raw) > 0 {
		r, size := next(raw)
		if size == 0 || r == 0 { // a zero byte: a program, or UTF-16 without its mark
			return nil, fmt.Errorf("line %d: %w", line, ErrEncoding)
		}
		raw = raw[size:]
		switch {
		case r == byteOrderMark && (previous == '\n' || previous == '\r'):
			continue // files that were joined each bring their own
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

// utf8Rune returns the first character of text and its size, which is 0 if it is none.
func utf8Rune(text []byte) (rune, int) {
	r, size := utf8.DecodeRune(text)
	if r == utf8.RuneError && size == 1 {
		return r, 0
	}
	return r, size
}

// utf16Rune is utf8Rune for UTF-16.
func utf16Rune(order binary.ByteOrder) func(text []byte) (rune, int) {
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
		if r = utf16.DecodeRune(r, rune(order.Uint16(text[2:]))); r == utf8.RuneError {
			return r, 0
		}
		return r, 4
	}
}

// TrimLines removes the blanks around every line of text, in place: what was copied
// out of a page or another file may be indented.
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
