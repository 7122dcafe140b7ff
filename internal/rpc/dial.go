package rpc

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"syscall"
	"time"
)

// An agent closes a connection without a word when more come at once than it has places
// for. So a client dials until the agent has spoken: an agent that speaks HTTP/2 does so
// as soon as it has taken the connection. Nothing was asked until then, so that it is safe
// to dial again, whatever the call is.

const (
	// dialPause is how long a client waits at first before it dials again, give or take a
	// half. It doubles up to maxDialPause.
	dialPause    = 20 * time.Millisecond
	maxDialPause = 500 * time.Millisecond
	// dialRetryTimeout is how long it goes on: that long an agent that has places is not full
	// of others.
	dialRetryTimeout = 8 * time.Second
)

// dialFunc is net.Dialer.DialContext.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dialer dials agents.
type dialer struct {
	config *tls.Config
	dial   dialFunc
}

// DialTLS returns a connection that the agent has taken.
func (d dialer) DialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialRetryTimeout)
	defer cancel()
	for pause := dialPause; ; pause = min(2*pause, maxDialPause) {
		conn, err := d.dialOnce(ctx, network, address)
		if err == nil {
			return conn, nil
		}
		if !isClosedWithoutReply(err) {
			return nil, dialError(address, err)
		}
		select {
		case <-ctx.Done():
			return nil, dialError(address, err)
		case <-time.After(pause/2 + rand.N(pause)):
		}
	}
}

// dialError has an error name the agent that was dialled.
func dialError(address string, err error) error {
	op, ok := err.(*net.OpError)
	if ok && op.Op == "dial" {
		return op
	}
	if ok {
		err = op.Err
	}
	return &net.OpError{Op: "dial", Net: "tcp", Addr: agentAddr(address), Err: err}
}

// agentAddr is the address of an agent, HOST:PORT.
type agentAddr string

func (agentAddr) Network() string  { return "tcp" }
func (d agentAddr) String() string { return string(d) }

// isClosedWithoutReply reports whether a connection was closed without a reply.
func isClosedWithoutReply(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func (d dialer) dialOnce(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := d.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	heard := &peekConn{Conn: raw}
	conn := tls.Client(heard, d.config) // TLS 1.3, as pki has it
	if err = conn.HandshakeContext(ctx); err == nil {
		err = heard.awaitData(ctx)
	}
	if err == nil && binary.BigEndian.Uint16(heard.peeked[3:]) == alertRecordSize {
		_, err = conn.Read(make([]byte, 1)) // else HTTP may meet a closed connection and not say why
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

const (
	// recordHeaderSize is the length of a TLS record's header. Its last two bytes are the length of
	// what follows.
	recordHeaderSize = 5
	// alertRecordSize is the length of an alert in TLS 1.3: two bytes, their type and a tag. HTTP/2
	// never begins with so little. An agent that refuses a certificate says it by an alert.
	alertRecordSize = 2 + 1 + 16
)

// peekConn is a connection whose next record can be awaited before somebody reads it.
type peekConn struct {
	net.Conn
	peeked []byte // was read and not yet returned
}

func (c *peekConn) Read(b []byte) (int, error) {
	if len(c.peeked) > 0 && len(b) > 0 {
		n := copy(b, c.peeked)
		c.peeked = c.peeked[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// awaitData returns when the other end has sent something.
func (c *peekConn) awaitData(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	if err := c.SetReadDeadline(deadline); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { c.SetReadDeadline(time.Unix(1, 0)) })()
	first := make([]byte, recordHeaderSize)
	if _, err := io.ReadFull(c.Conn, first); err != nil {
		return err
	}
	c.peeked = first
	return c.SetReadDeadline(time.Time{})
}
