package textfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf8"
)

// ErrLong says that a line is longer than it may be.
var ErrLong = errors.New("line too long")

// Lines reads text line by line as it comes, and each as Decode would.
type Lines struct {
	Number int // of the latest line, from 1

	in        *bufio.Reader
	maxLength int
	byteOrder binary.ByteOrder // of UTF-16; nil: UTF-8
	previous  rune
}

// NewLines reads lines of at most so many bytes in UTF-8.
func NewLines(from io.Reader, most int) *Lines {
	return &Lines{in: bufio.NewReader(from), maxLength: most, previous: '\n'}
}

// Next returns the next line without its end. After ErrLong and ErrEncoding the one behind it can be
// read; any other error, such as io.EOF, is the last.
func (l *Lines) Next() (line []byte, problem error) {
	if l.Number == 0 {
		// The first line may have one byte, and another comes late. An error of Peek comes again when the line is read.
		if first, _ := l.in.Peek(1); len(first) > 0 && first[0] >= 0xfe {
			switch mark, _ := l.in.Peek(2); string(mark) {
			case "\xff\xfe":
				l.byteOrder = binary.LittleEndian
			case "\xfe\xff":
				l.byteOrder = binary.BigEndian
			}
		}
	}
	for begun := false; ; {
		r, err := l.nextCharacter()
		switch {
		case err != nil && (err != io.EOF || !begun):
			return nil, err
		case r == '\n' && l.previous == '\r', r == byteOrderMark && !begun && err == nil:
			l.previous = r
			continue
		}
		if !begun {
			begun = true
			l.Number++
		}
		l.previous = r
		switch {
		case err == io.EOF, r == '\n', r == '\r':
			if problem != nil {
				return nil, problem
			}
			return line, nil
		case problem != nil: // the rest of the line is left out
		case r <= 0:
			problem = ErrEncoding
		case len(line)+utf8.RuneLen(r) > l.maxLength:
			problem = ErrLong
		default:
			line = utf8.AppendRune(line, r)
		}
	}
}

// nextCharacter returns the next character, or -1 for what is none.
func (l *Lines) nextCharacter() (rune, error) {
	if l.byteOrder == nil {
		r, size, err := l.in.ReadRune()
		if r == utf8.RuneError && size == 1 {
			r = -1
		}
		return r, err
	}
	for size := 2; ; size = 4 {
		text, err := l.in.Peek(size)
		if r, used := utf16Rune(l.byteOrder)(text); used > 0 {
			l.in.Discard(used)
			return r, nil
		}
		if len(text) == 0 {
			return 0, err
		}
		if err != nil || size == 4 { // half a character, or half a pair
			l.in.Discard(min(2, len(text)))
			return -1, nil
		}
	}
}
