package rpc

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

// An agent that has no free connection slot closes new connections without a reply. An HTTP/2 server sends
// its settings as soon as it accepts a connection, so the client redials until it receives data. Redialing is
// safe for every call, because no request has been sent yet.

const (
	// dialPause is the initial pause before a redial, with ±50% jitter. It doubles up to maxDialPause.
	dialPause    = 20 * time.Millisecond
	maxDialPause = 500 * time.Millisecond
	// dialRetryTimeout limits the total time for dialing and redialing. A burst of other connections should
	// be over by then.
	dialRetryTimeout = 8 * time.Second
)

// dialFunc has the signature of net.Dialer.DialContext.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dialer opens TLS connections to an agent, and retries while the agent has no free slot.
type dialer struct {
	config *tls.Config
	dial   dialFunc
}

// DialTLS returns a TLS connection that the agent has accepted.
func (d dialer) DialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialRetryTimeout)
	defer cancel()
	for pause := dialPause; ; pause = min(2*pause, maxDialPause) {
		conn, err := d.dialOnce(ctx, network, address)
		if err == nil {
			return conn, nil
		}
		if !isClosedWithoutReply(err) || !retry.Sleep(ctx, pause/2+rand.N(pause)) {
			return nil, dialError(address, err)
		}
	}
}

// dialError converts err to a dial error that contains the agent's address.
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

// agentAddr is a net.Addr for an unresolved HOST:PORT.
type agentAddr string

func (agentAddr) Network() string  { return "tcp" }
func (a agentAddr) String() string { return string(a) }

// isClosedWithoutReply reports whether err means that the peer closed or reset the connection.
func isClosedWithoutReply(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, errno.ConnReset) || errors.Is(err, errno.BrokenPipe)
}

func (d dialer) dialOnce(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := d.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	peeked := &peekConn{Conn: raw}
	conn := tls.Client(peeked, d.config) // package pki sets the minimum version to TLS 1.3
	if err = conn.HandshakeContext(ctx); err == nil {
		err = peeked.awaitData(ctx)
	}
	if err == nil && binary.BigEndian.Uint16(peeked.peekedBytes[3:]) == alertRecordSize {
		_, err = conn.Read(make([]byte, 1)) // return the alert now; net/http might only report a closed connection
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

const (
	// recordHeaderSize is the size of a TLS record header. Its last two bytes contain the length of the record.
	recordHeaderSize = 5
	// alertRecordSize is the length of an encrypted TLS 1.3 alert: two bytes, the content type and the AEAD
	// tag. An agent sends an alert when it rejects a certificate. The first HTTP/2 record is always longer.
	alertRecordSize = 2 + 1 + 16
)

// peekConn is a connection that can wait for the next TLS record header without consuming it.
type peekConn struct {
	net.Conn
	peekedBytes []byte // bytes that awaitData has read and Read has not yet returned
}

func (c *peekConn) Read(b []byte) (int, error) {
	if len(c.peekedBytes) > 0 && len(b) > 0 {
		n := copy(b, c.peekedBytes)
		c.peekedBytes = c.peekedBytes[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// awaitData waits for the header of the next TLS record and stores it in c.peekedBytes.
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
	c.peekedBytes = first
	return c.SetReadDeadline(time.Time{})
}
