package service

import (
	"context"
	"crypto/ed25519"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
)

// recheckInterval is the time within which an idle stream must end.
const recheckInterval = 5 * time.Second

// Threat K15: the gate checks a client only once. A stream must still end soon after its client is revoked,
// even if the stream is idle.
func TestQuietStreamOfARevokedClientEnds(t *testing.T) {
	for _, procedure := range []string{
		secgossipv1connect.AgentServiceStreamEventsProcedure, secgossipv1connect.AgentServiceStreamLogsProcedure,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestClients(t)
			var revoked atomic.Bool
			c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
				return name == "bob" && revoked.Load()
			})
			logger := slog.New(slog.DiscardHandler)
			s := New(Config{Trust: c.trust, Streams: NewHub(), Logs: logs.NewHub(), Logger: logger, Context: t.Context()})
			const after = time.Hour
			time.AfterFunc(after, func() { revoked.Store(true) })
			ctx, cancel := context.WithTimeout(t.Context(), 2*after)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, procedure, strings.NewReader("\x00\x00\x00\x00\x02{}"))
			r.Header.Set("Content-Type", "application/connect+json")
			begin := time.Now()
			answer := c.call("bob", 3, r, rpc.Handler(s, logger).ServeHTTP)
			if took := time.Since(begin); took < after || took > after+recheckInterval || !strings.Contains(answer.Body.String(), "unauthenticated") {
				t.Errorf("%s: it ended after %v with %q, want within %v after %v", procedure, took, answer.Body, recheckInterval, after)
			}
		})
	}
}

// streamLogs follows the log as bob for at most limit, and returns the response.
func (c *testClients) streamLogs(hub *logs.Hub, body io.Reader, limit time.Duration) string {
	logger := slog.New(slog.DiscardHandler)
	s := New(Config{Logs: hub, Logger: logger, Context: c.t.Context()})
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, secgossipv1connect.AgentServiceStreamLogsProcedure, body)
	r.Header.Set("Content-Type", "application/connect+json")
	return c.call("bob", 3, r, rpc.Handler(s, logger).ServeHTTP).Body.String()
}

const emptyStreamRequest = "\x00\x00\x00\x00\x02{}"

func (c *testClients) revokeAll() {
	c.trust.SetRevoked(func(pki.Kind, pki.Name, ed25519.PublicKey, time.Time) bool { return true })
}

// Threat K22: each message counts, also between two periodic checks.
func TestStreamSendsNothingAfterTheEndOfItsClient(t *testing.T) {
	for name, end := range map[string]func(*testClients, *atomic.Int64){
		"evicted": func(c *testClients, _ *atomic.Int64) { c.revokeAll() },
		"expired": func(_ *testClients, skip *atomic.Int64) { skip.Store(int64(pki.ClientLife + time.Hour)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, hub := newTestClients(t), logs.NewHub()
			var skip atomic.Int64
			c.now = func() time.Time { return time.Now().Add(time.Duration(skip.Load())) }
			logger := slog.New(hub.Handler())
			time.AfterFunc(time.Second, func() { logger.Info("early line") })
			time.AfterFunc(2*time.Second, func() {
				end(c, &skip)
				logger.Info("late line")
			})
			got := c.streamLogs(hub, strings.NewReader(emptyStreamRequest), time.Minute)
			if !strings.Contains(got, "early line") || strings.Contains(got, "late line") ||
				!strings.Contains(got, "unauthenticated") {
				t.Errorf("%s: got %q, want only the early line, and then a refusal", name, got)
			}
		})
	}
}

// The gate decides on the headers. A client must not be able to hold back the body until it is evicted.
func TestRequestThatArrivesAfterTheEvictionIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, hasLeft := newTestClients(t), make(chan struct{})
		s := New(Config{Process: fakeProcess{onLeave: func() { close(hasLeft) }}, LeaveCh: hasLeft, Context: t.Context()})
		body, sender := io.Pipe()
		time.AfterFunc(time.Second, func() {
			c.revokeAll()
			_, _ = io.WriteString(sender, "{}")
			sender.Close()
		})
		r := httptest.NewRequest(http.MethodPost, secgossipv1connect.AgentServiceLeaveProcedure, body)
		r.Header.Set("Content-Type", "application/json")
		answer := c.call("bob", 3, r, rpc.Handler(s, slog.New(slog.DiscardHandler)).ServeHTTP)
		if answer.Code != http.StatusUnauthorized {
			t.Errorf("got status %d with %q, want %d", answer.Code, answer.Body, http.StatusUnauthorized)
		}
	})
}
