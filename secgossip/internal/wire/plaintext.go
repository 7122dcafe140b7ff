package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// ErrTooLarge is returned if data exceeds a size or count limit of its message.
var ErrTooLarge = errors.New("too large for one message")

// DatagramSize returns the size of the datagram for a payload of n bytes. n must not exceed MaxPayload.
func DatagramSize(n int) int {
	bare := HeaderSize + LengthSize + n + TagSize
	return (bare + DatagramStep - 1) / DatagramStep * DatagramStep
}

// AppendPlaintext appends the plaintext of a datagram to dst: the length, the payload and zero padding. The
// only error is ErrTooLarge. Protocol 4.3.
func AppendPlaintext(dst, payload []byte) ([]byte, error) {
	if len(payload) > MaxPayload {
		return dst, ErrTooLarge
	}
	padding := DatagramSize(len(payload)) - HeaderSize - LengthSize - len(payload) - TagSize
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(payload)))
	dst = append(dst, payload...)
	return append(dst, make([]byte, padding)...), nil
}

// ParsePlaintext returns the payload of a decrypted plaintext. It returns false if the padding has the wrong
// length or is not zero, because such padding could hide data.
func ParsePlaintext(plaintext []byte) (payload []byte, ok bool) {
	if len(plaintext) < LengthSize {
		return nil, false
	}
	end := LengthSize + int(binary.BigEndian.Uint16(plaintext))
	if HeaderSize+len(plaintext)+TagSize != DatagramSize(end-LengthSize) || len(plaintext) > LengthSize+MaxPayload {
		return nil, false
	}
	return plaintext[LengthSize:end:end], isAllZero(plaintext[end:])
}

func isAllZero(padding []byte) bool { return bytes.Count(padding, []byte{0}) == len(padding) }
