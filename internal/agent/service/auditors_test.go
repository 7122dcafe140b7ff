package service

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// admit returns the context of a call by a client with this grant. The gate of call also requires token:mint.
func (c *testClients) admit(name pki.Name, seed byte, grant rpcauth.Grant) (ctx context.Context) {
	c.grants = []rpcauth.Grant{grant, "token:mint"}
	request := httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, "/call", nil)
	c.call(name, seed, request, func(_ http.ResponseWriter, r *http.Request) { ctx = r.Context() })
	return ctx
}

func TestAuditorWaitsForTheCallOfAnotherAuditor(t *testing.T) {
	s := New(Config{}).(*service)
	s.auditors.turn <- struct{}{}
	ctx, cancel := context.WithCancel(newTestClients(t).admit("eve", 2, "audit:read"))
	cancel()
	_, listErr := s.ListEnrollments(ctx, nil)
	_, auditErr := s.ListAuditRecords(ctx, nil)
	if !errors.Is(listErr, context.Canceled) || !errors.Is(auditErr, context.Canceled) {
		t.Errorf("got %v and %v, want two cancellations", listErr, auditErr)
	}
	if got := s.auditors.calls.InUse(); got != 0 {
		t.Errorf("%d calls remain in the queue, want none", got)
	}
}

func TestQueueOfOneAuditorIsLimitedAndDelaysNoAdministrator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, queue := newTestClients(t), newAuditorQueue()
		queue.turn <- struct{}{}
		eve := c.admit("eve", 2, "audit:read")
		for range maxCallsOfOneAuditor {
			go queue.awaitTurn(eve)
		}
		synctest.Wait()
		awaitBriefly := func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := queue.awaitTurn(ctx)
			return err
		}
		if err := awaitBriefly(eve); connect.CodeOf(err) != connect.CodeResourceExhausted {
			t.Errorf("an additional call of eve: got %v, want %v", err, connect.CodeResourceExhausted)
		}
		if err := awaitBriefly(c.admit("dave", 3, "audit:read")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("another auditor: got %v, want a wait until the deadline", err)
		}
		if err := awaitBriefly(c.admit("alice", 4, "admin")); err != nil {
			t.Errorf("an administrator: got %v, want no wait", err)
		}
	})
}

func TestAuditorThatIsEvictedInTheQueueReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, queue := newTestClients(t), newAuditorQueue()
		eve := c.admit("eve", 2, "audit:read")
		release, err := queue.awaitTurn(eve)
		c.failOnError(err)
		result := make(chan error)
		go func() {
			_, err := queue.awaitTurn(eve)
			result <- err
		}()
		synctest.Wait()
		c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
			return name == "eve"
		})
		release()
		if err := <-result; connect.CodeOf(err) != connect.CodeUnauthenticated || len(queue.turn) > 0 {
			t.Errorf("got %v and %d running calls, want %v and none", err, len(queue.turn), connect.CodeUnauthenticated)
		}
	})
}
