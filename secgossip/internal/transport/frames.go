package transport

import (
	"fmt"
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// writeBatch writes a frame whose body is a batch of items.
func writeBatch(conn net.Conn, kind wire.FrameType, batch wire.Batch, items [][]byte) error {
	body, err := batch.Append(nil, items)
	if err != nil {
		return err
	}
	return wire.WriteFrame(conn, kind, body)
}

// readMessage reads a frame of one type and parses its body. subject names the message in errors.
func readMessage[M any](conn net.Conn, kind wire.FrameType, subject string, parse func([]byte) (M, error)) (M, error) {
	var message M
	_, body, err := wire.ReadFrame(conn, kind)
	if err == nil {
		message, err = parse(body)
	}
	if err != nil {
		err = fmt.Errorf("reading %s: %w", subject, err)
	}
	return message, err
}
