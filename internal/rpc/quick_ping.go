package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// A client with several agents gives up a silent connection early, so that a call with the default timeout can still
// reach another agent. But some calls cannot go to another agent, and TCP doubles its pause after each lost packet. So
// the limit grows with the round trip.
const (
	// quickPingDelay is the time without data after which such a client sends a ping.
	quickPingDelay = 2 * time.Second

	// silentTrips is the limit of the silence in round trips. TCP sends a packet about five times meanwhile.
	silentTrips = 50
	minSilence  = 5 * time.Second
	maxSilence  = DefaultTimeout / 2
)

// shortenPingTimeouts makes the client detect an unresponsive agent sooner. c must come from NewClient.
func (c *Client) shortenPingTimeouts() {
	newTransport := c.newTransport
	c.newTransport = func(dial dialFunc) transport {
		t := newTransport(dial).(redialTransport)
		// net/http fixes its limit before the round trip is known, so the connection applies the shorter limits.
		t.HTTP2.SendPingTimeout, t.HTTP2.PingTimeout = quickPingDelay, maxSilence-quickPingDelay
		dialTLS := t.DialTLSContext
		t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialTLS(ctx, network, address)
			if err != nil {
				return nil, err
			}
			peeked := conn.(*tls.Conn).NetConn().(*peekConn)
			peeked.silenceLimit = min(max(silentTrips*peeked.dialTime, minSilence), maxSilence)
			return conn, nil
		}
		return t
	}
	c.Reconnect()
}

// readWithinSilence reads from conn, and fails if no data arrives within limit. The ping has a deadline of its own, so
// that a process that was suspended still sends the ping.
func readWithinSilence(conn net.Conn, b []byte, limit time.Duration) (int, error) {
	for _, timeout := range []time.Duration{quickPingDelay, limit - quickPingDelay} {
		_ = conn.SetReadDeadline(time.Now().Add(timeout)) // Read reports a closed connection
		if n, err := conn.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
	}
	return 0, fmt.Errorf("the agent sent nothing for %v", limit.Round(time.Second))
}
