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

// A series is a sequence of calls from a program that fires one event after another. With HTTP/2, each
// request and response needs two frames, which wake the peer separately and pass through several goroutines.
// A series therefore gets a dedicated HTTP/1.1 connection, on which the calling goroutine writes and reads
// whole messages. That saves a third of the CPU time per call.

const (
	// maxSeriesGap is the maximum time between two calls of a series.
	maxSeriesGap = time.Second
	// seriesPrepareTimeout limits a PrepareEvent call on the HTTP/1.1 connection, including the dial. If it
	// expires, for example because the client is at its connection quota, the call uses HTTP/2.
	seriesPrepareTimeout = 250 * time.Millisecond
	// seriesRetryDelay is the wait before the HTTP/1.1 connection is tried again after a failure.
	seriesRetryDelay = time.Minute
	// seriesIdleTimeout is how long the HTTP/1.1 connection stays open after its last PrepareEvent call.
	seriesIdleTimeout = 10 * time.Second
	// maxSeriesAnswer limits a response on the HTTP/1.1 connection in bytes, including its header.
	maxSeriesAnswer = maxHeader + MaxRequest
)

// seriesTransport sends rapid sequences of event calls over a dedicated HTTP/1.1 connection, and all other
// calls over HTTP/2.
type seriesTransport struct {
	redialTransport
	config *tls.Config
	dial   dialFunc

	mu           sync.Mutex // held by the call that uses conn
	conn         *tls.Conn  // the HTTP/1.1 connection, or nil
	state        *tls.ConnectionState
	writer       *bufio.Writer // writes to conn
	reader       *bufio.Reader // reads from conn through limitedConn
	limitedConn  io.LimitedReader
	lastResponse time.Time   // time of the last response on conn
	idleTimer    *time.Timer // closes conn
	lastPrepare  time.Time   // time of the last PrepareEvent call on any connection
	retryAt      time.Time   // the HTTP/1.1 connection is not tried before this time
}

func newSeriesTransport(config *tls.Config, dial dialFunc) *seriesTransport {
	s := &seriesTransport{config: config.Clone(), dial: dial}
	s.Transport = newTransport(config, dial)
	s.config.NextProtos = []string{"http/1.1"}
	return s
}

// RoundTrip implements http.RoundTripper.
func (s *seriesTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	prepares := r.URL.Path == secgossipv1connect.AgentServicePrepareEventProcedure && r.ContentLength == 0
	fires := r.URL.Path == secgossipv1connect.AgentServiceFireEventProcedure ||
		r.URL.Path == secgossipv1connect.AgentServiceFireEventsProcedure
	if !prepares && !fires || r.ContentLength > MaxRequest || !s.mu.TryLock() {
		return s.redialTransport.RoundTrip(r)
	}
	defer s.mu.Unlock()
	now := time.Now()
	if fires && s.conn != nil && now.Sub(s.lastResponse) < maxSeriesGap {
		return s.callLocked(r.Context(), r)
	}
	if prepares {
		follows := now.Sub(s.lastPrepare) < maxSeriesGap
		if s.lastPrepare = now; follows && now.After(s.retryAt) {
			if response, err := s.prepareLocked(r); err == nil && !isOverQuota(response) {
				return response, nil
			}
			s.retryAt = now.Add(seriesRetryDelay)
		}
	}
	return s.redialTransport.RoundTrip(r)
}

// prepareLocked sends a PrepareEvent call on the HTTP/1.1 connection, and opens the connection if necessary.
// The call has no body and no side effects, so the caller can resend it after an error.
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
		s.writer, s.reader = bufio.NewWriter(conn), bufio.NewReader(&s.limitedConn)
		s.idleTimer = time.AfterFunc(seriesIdleTimeout, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.closeLocked()
		})
	}
	return s.callLocked(ctx, r)
}

// callLocked sends a request on conn and reads the whole response. It closes the connection after an error.
func (s *seriesTransport) callLocked(ctx context.Context, r *http.Request) (response *http.Response, err error) {
	conn := s.conn
	if err := conn.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return nil, err
	}
	goesOn := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer func() {
		if !goesOn() || err != nil || response.Close || s.reader.Buffered() > 0 {
			s.closeLocked()
		}
		if ctx.Err() != nil && err != nil {
			err = ctx.Err()
		}
	}()
	if err := errors.Join(r.Write(s.writer), s.writer.Flush()); err != nil {
		return nil, err
	}
	s.limitedConn.N = maxSeriesAnswer
	if response, err = http.ReadResponse(s.reader, r); err != nil {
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
		s.conn.Close()
		s.conn = nil
	}
}

// CloseIdleConnections closes the connections that no call is using.
func (s *seriesTransport) CloseIdleConnections() {
	s.Transport.CloseIdleConnections()
	if s.mu.TryLock() {
		defer s.mu.Unlock()
		s.closeLocked()
	}
}
