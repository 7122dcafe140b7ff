package textfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf8"
)

// ErrLineTooLong is returned if a line exceeds the length limit.
var ErrLineTooLong = errors.New("line too long")

// LineReader reads a stream line by line, and decodes each line like Decode.
type LineReader struct {
	Number int // number of the last line read, starting at 1

	reader       *bufio.Reader
	maxLength    int
	byteOrder    binary.ByteOrder // byte order of UTF-16 input; nil for UTF-8
	previousRune rune
}

// NewLineReader returns a LineReader for the given reader. limit is the maximum length of a line in UTF-8 bytes.
func NewLineReader(from io.Reader, limit int) *LineReader {
	return &LineReader{reader: bufio.NewReader(from), maxLength: limit, previousRune: '\n'}
}

// Next returns the next line without its line ending. After ErrLineTooLong or ErrEncoding, the caller can continue
// with the following line. All other errors, such as io.EOF, are final.
func (l *LineReader) Next() (line []byte, problem error) {
	if l.Number == 0 {
		// Peek at one byte first, because waiting for a second byte could block after an empty line. ReadRune
		// or Peek returns any error again below.
		if first, _ := l.reader.Peek(1); len(first) > 0 && first[0] >= 0xfe {
			switch mark, _ := l.reader.Peek(2); string(mark) {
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
		case r == '\n' && l.previousRune == '\r', r == byteOrderMark && !begun && err == nil:
			l.previousRune = r
			continue
		}
		if !begun {
			begun = true
			l.Number++
		}
		l.previousRune = r
		switch {
		case err == io.EOF, r == '\n', r == '\r':
			if problem != nil {
				return nil, problem
			}
			return line, nil
		case problem != nil: // skip the rest of the line
		case r <= 0:
			problem = ErrEncoding
		case len(line)+utf8.RuneLen(r) > l.maxLength:
			problem = ErrLineTooLong
		default:
			line = utf8.AppendRune(line, r)
		}
	}
}

// nextCharacter returns the next character, or -1 for invalid input.
func (l *LineReader) nextCharacter() (rune, error) {
	if l.byteOrder == nil {
		r, size, err := l.reader.ReadRune()
		if r == utf8.RuneError && size == 1 {
			r = -1
		}
		return r, err
	}
	for size := 2; ; size = 4 {
		text, err := l.reader.Peek(size)
		if r, used := utf16Decoder(l.byteOrder)(text); used > 0 {
			l.reader.Discard(used)
			return r, nil
		}
		if len(text) == 0 {
			return 0, err
		}
		if err != nil || size == 4 { // truncated code unit or unpaired surrogate
			l.reader.Discard(min(2, len(text)))
			return -1, nil
		}
	}
}
