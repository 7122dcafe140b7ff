package rpc

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
)

// A program that fires one event after another makes one call at a time. By HTTP/2 a call and its
// answer travel in two pieces each, every piece wakes the other end, and goroutines pass it on
// there. So such a series of calls gets a connection of its own, as soon as it is one. It speaks
// HTTP/1.1, by which a message is whole, and the caller itself writes and reads: that saves a third
// of the processor time of a call.

const (
	// maxSeriesGap is how soon one call must follow another for the two to be of a series.
	maxSeriesGap = time.Second
	// seriesPrepareTimeout is how long a call waits for the new connection. An agent that has no place
	// for it lets it wait for longer; then the call goes by HTTP/2.
	seriesPrepareTimeout = 250 * time.Millisecond
	// seriesRetryDelay is when the next connection is tried after one that was not to be had.
	seriesRetryDelay = time.Minute
	// seriesIdleTimeout is how long the connection is kept after a series.
	seriesIdleTimeout = 10 * time.Second
	// maxSeriesAnswer is the longest answer to one of these calls, with its header.
	maxSeriesAnswer = maxHeader + MaxRequest
)

// seriesTransport sends calls by HTTP/2, and those of a series by HTTP/1.1.
type seriesTransport struct {
	*http.Transport
	config *tls.Config
	dial   dialFunc

	mu           sync.Mutex // held by the call that has the connection
	conn         *tls.Conn  // nil: there is none
	state        *tls.ConnectionState
	out          *bufio.Writer // to conn
	in           *bufio.Reader // from rest, which reads conn
	limitedConn  io.LimitedReader
	lastResponse time.Time   // when the agent last did on conn
	idleTimer    *time.Timer // closes conn
	lastPrepare  time.Time   // when an event last was, on any connection
	retryAt      time.Time   // no connection is tried before
}

func newSeriesTransport(config *tls.Config, dial dialFunc) *seriesTransport {
	s := &seriesTransport{Transport: newTransport(config, dial), config: config.Clone(), dial: dial}
	s.config.NextProtos = []string{"http/1.1"}
	return s
}

// RoundTrip implements http.RoundTripper.
func (s *seriesTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	prepares := r.URL.Path == secgossipv1connect.AgentServicePrepareEventProcedure && r.ContentLength == 0
	fires := r.URL.Path == secgossipv1connect.AgentServiceFireEventProcedure || r.URL.Path == secgossipv1connect.AgentServiceFireEventsProcedure
	if !prepares && !fires || r.ContentLength > MaxRequest || !s.mu.TryLock() {
		return s.Transport.RoundTrip(r)
	}
	defer s.mu.Unlock()
	now := time.Now()
	if fires && s.conn != nil && now.Sub(s.lastResponse) < maxSeriesGap {
		return s.callLocked(r.Context(), r)
	}
	if prepares {
		follows := now.Sub(s.lastPrepare) < maxSeriesGap
		if s.lastPrepare = now; follows && now.After(s.retryAt) {
			if response, err := s.prepareLocked(r); err == nil {
				return response, nil
			}
			s.retryAt = now.Add(seriesRetryDelay)
		}
	}
	return s.Transport.RoundTrip(r)
}

// prepareLocked sends a call that has no body and changes nothing, so that it can be sent again. If
// there is no connection, it opens one.
func (s *seriesTransport) prepareLocked(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), seriesPrepareTimeout)
	defer cancel()
	if s.conn != nil {
		s.idleTimer.Reset(seriesIdleTimeout)
	} else {
		raw, err := s.dial(ctx, "tcp", r.URL.Host)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(raw, s.config)
		if err := conn.HandshakeContext(ctx); err != nil {
			raw.Close()
			return nil, err
		}
		state := conn.ConnectionState()
		s.conn, s.state, s.limitedConn.R = conn, &state, conn
		s.out, s.in = bufio.NewWriter(conn), bufio.NewReader(&s.limitedConn)
		s.idleTimer = time.AfterFunc(seriesIdleTimeout, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.closeLocked()
		})
	}
	return s.callLocked(ctx, r)
}

// callLocked sends a call and reads the whole answer. The connection is closed after an error.
func (s *seriesTransport) callLocked(ctx context.Context, r *http.Request) (response *http.Response, err error) {
	conn := s.conn
	if err := conn.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return nil, err
	}
	goesOn := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer func() {
		if !goesOn() || err != nil || response.Close || s.in.Buffered() > 0 {
			s.closeLocked()
		}
		if ctx.Err() != nil && err != nil {
			err = ctx.Err()
		}
	}()
	if err := errors.Join(r.Write(s.out), s.out.Flush()); err != nil {
		return nil, err
	}
	s.limitedConn.N = maxSeriesAnswer
	if response, err = http.ReadResponse(s.in, r); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	response.Body, response.TLS = io.NopCloser(bytes.NewReader(body)), s.state
	s.lastResponse = time.Now()
	return response, nil
}

func (s *seriesTransport) closeLocked() {
	if s.conn != nil {
		s.idleTimer.Stop()
		s.conn.Close() // whatever it says, the connection is over
		s.conn = nil
	}
}

// CloseIdleConnections gives up the connections that no call has.
func (s *seriesTransport) CloseIdleConnections() {
	s.Transport.CloseIdleConnections()
	if s.mu.TryLock() {
		defer s.mu.Unlock()
		s.closeLocked()
	}
}
