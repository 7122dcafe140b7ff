package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// A Challenge tests whether datagrams reach a peer. It has the maximum payload size, so that a response
// confirms the path for all packets. Protocol 6.
type Challenge struct {
	Token [8]byte // random value that the response must repeat
	Try   uint8   // number of unanswered challenges before this challenge
}

var errPadding = errors.New("challenge: padding is not zero")

// Append appends the payload of a PacketPathChallenge to dst: the token, the try
// and zeros.
func (c Challenge) Append(dst []byte) []byte {
	dst = append(dst, c.Token[:]...)
	dst = append(dst, c.Try)
	return append(dst, make([]byte, ChallengeSize-len(c.Token)-1)...)
}

// ParseChallenge reads the payload of a PacketPathChallenge.
func ParseChallenge(payload []byte) (Challenge, error) {
	if len(payload) != ChallengeSize {
		return Challenge{}, fmt.Errorf("challenge: %d bytes, want %d", len(payload), ChallengeSize)
	}
	c := Challenge{Token: [8]byte(payload), Try: payload[8]}
	if !isAllZero(payload[9:]) {
		return Challenge{}, errPadding
	}
	return c, nil
}

// A Response confirms that a challenge has arrived. It contains the sender's time, so that members can
// measure a clock offset that is too large for streams.
type Response struct {
	Token [8]byte   // token of the challenge
	Time  time.Time // the sender's clock, in whole milliseconds
}

// Append appends the payload of a PacketPathResponse to dst.
func (r Response) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(append(dst, r.Token[:]...), uint64(r.Time.UnixMilli()))
}

// ParseResponse reads the payload of a PacketPathResponse.
func ParseResponse(payload []byte) (Response, error) {
	if len(payload) != ResponseSize {
		return Response{}, fmt.Errorf("path response: %d bytes, want %d", len(payload), ResponseSize)
	}
	r := Response{Token: [8]byte(payload), Time: fromMillis(binary.BigEndian.Uint64(payload[8:]))}
	if err := checkTimeRange(r.Time); err != nil {
		return Response{}, fmt.Errorf("path response: %w", err)
	}
	return r, nil
}

// fromMillis converts Unix milliseconds to a time. A value that overflows becomes negative, and checkTimeRange
// rejects it.
func fromMillis(millis uint64) time.Time { return time.UnixMilli(int64(millis)).UTC() }

// checkTimeRange returns an error unless t is after 1970-01-01 and before the year 10000.
func checkTimeRange(t time.Time) error {
	if millis := t.UnixMilli(); millis <= 0 || millis > maxUnixSeconds*1000 {
		return errors.New("time out of range")
	}
	return nil
}

// A FallbackPacket is a packet that travels over TCP, because UDP to its receiver is blocked. It has no
// encrypted header and no padding, because TLS protects it. Protocol 7.7.
type FallbackPacket struct {
	Type    PacketType
	Payload []byte
}

// Append appends the body of a FramePacket to dst. It returns an error for an unknown type, and ErrTooLarge
// for a payload above MaxPayload.
func (p FallbackPacket) Append(dst []byte) ([]byte, error) {
	if err := p.checkFields(); err != nil {
		return dst, err
	}
	return append(append(dst, byte(p.Type)), p.Payload...), nil
}

// ParseFallbackPacket reads the body of a FramePacket. The payload shares the memory of body.
func ParseFallbackPacket(body []byte) (FallbackPacket, error) {
	if len(body) == 0 {
		return FallbackPacket{}, errors.New("fallback packet: empty")
	}
	c := FallbackPacket{Type: PacketType(body[0]), Payload: body[1:]}
	return c, c.checkFields()
}

func (p FallbackPacket) checkFields() error {
	switch {
	case !p.Type.IsKnown():
		return fmt.Errorf("fallback packet: unknown type %d", p.Type)
	case len(p.Payload) > MaxPayload:
		return fmt.Errorf("fallback packet: %d bytes: %w", len(p.Payload), ErrTooLarge)
	}
	return nil
}
