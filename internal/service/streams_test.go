package service

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
)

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
			if took := time.Since(begin); took < after || took > after+revocationCheckInterval || !strings.Contains(answer.Body.String(), "unauthenticated") {
				t.Errorf("%s: it ended after %v with %q, want within %v after %v", procedure, took, answer.Body, revocationCheckInterval, after)
			}
		})
	}
}
