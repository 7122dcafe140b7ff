package link

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// frame is a message or the result of a call. Both ends are the same program, so the encoding has no version:
//
//	size  uint32, big endian: bytes of the remaining fields
//	call  uint64, big endian
//	name  one byte of length, then the text
//	body  deterministic CBOR
type frame struct {
	call uint64 // number of the call; 0 if the sender expects no result
	name string // Go type of the message; empty for a result
	body []byte
}

// headerSize is the size of the call number and the name's length, in bytes.
const headerSize = 9

func (s Side) otherSide() Side { return 1 - s }

// maxFrame returns the maximum size of a frame that this side receives, in bytes. The runner receives payloads of 1
// MiB. The network process receives MaxRuns runs with their output.
func (s Side) maxFrame() int {
	if s == Runner {
		return 2 << 20
	}
	return 16 << 20
}

func messageTypeName(message any) string { return reflect.TypeOf(message).String() }

// encodeFrame verifies the limits of body and returns its frame, which may have maxSize bytes.
func encodeFrame(name string, call uint64, body any, maxSize int) ([]byte, error) {
	if !isWithinLimits(body) {
		return nil, errOutOfBounds
	}
	raw, err := cose.Marshal(body)
	if err != nil {
		return nil, err
	}
	size := headerSize + len(name) + len(raw)
	if size > maxSize {
		return nil, fmt.Errorf("message of %d bytes exceeds the limit of %d bytes", size, maxSize)
	}
	header := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(size)), call)
	return slices.Concat(append(header, byte(len(name))), []byte(name), raw), nil
}

// decodeBody decodes the body of a frame. It accepts only the exact encoding that encodeFrame writes.
func decodeBody[T any](raw []byte) (*T, error) {
	body := new(T)
	err := cose.Unmarshal(raw, body)
	if err == nil && !isWithinLimits(body) {
		err = errOutOfBounds
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %T: %w", ErrInvalid, body, err)
	}
	return body, nil
}

// readFrame waits for the next frame without a time limit. It returns io.EOF if the link was closed.
func (l *Link) readFrame(from *bufio.Reader) (frame, error) {
	// Only a closed pipe refuses a deadline. Its remaining data is still readable.
	_ = l.pipe.SetReadDeadline(time.Time{})
	if _, err := from.Peek(1); err != nil {
		if errors.Is(err, io.ErrClosedPipe) || errors.Is(err, os.ErrClosed) || errors.Is(err, syscall.ECONNRESET) {
			err = io.EOF
		}
		return frame{}, err
	}
	_ = l.pipe.SetReadDeadline(time.Now().Add(frameTimeout))
	var size uint32
	if err := binary.Read(from, binary.BigEndian, &size); err != nil {
		return frame{}, fmt.Errorf("reading a frame: %w", err)
	}
	if size < headerSize || int64(size) > int64(l.side.maxFrame()) {
		return frame{}, fmt.Errorf("%w: frame of %d bytes", ErrInvalid, size)
	}
	raw := make([]byte, size)
	if _, err := io.ReadFull(from, raw); err != nil {
		return frame{}, fmt.Errorf("reading a frame: %w", err)
	}
	nameEnd := headerSize + int(raw[headerSize-1])
	if nameEnd > len(raw) {
		return frame{}, fmt.Errorf("%w: the name is longer than its frame", ErrInvalid)
	}
	return frame{binary.BigEndian.Uint64(raw), string(raw[headerSize:nameEnd]), raw[nameEnd:]}, nil
}
