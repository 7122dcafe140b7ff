package service

import (
	"context"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/rpcauth"
)

// These constants limit the running and waiting calls of auditors, in total and for each client.
const (
	maxAuditorCalls      = 64
	maxCallsOfOneAuditor = 16
)

// auditorQueue runs the calls of auditors one at a time. An auditor is a client with audit:read but without admin.
// Parallel calls could occupy all processors, or all streams to another keeper, which an eviction needs.
type auditorQueue struct {
	turn  chan struct{}          // held by the running call
	calls *slots.Quota[[32]byte] // running and waiting calls, by client
}

func newAuditorQueue() auditorQueue {
	return auditorQueue{make(chan struct{}, 1), slots.NewQuota[[32]byte](maxAuditorCalls, maxCallsOfOneAuditor)}
}

// awaitTurn waits until the call may run. Calls of an administrator and of root do not wait. It returns an error if the
// queue is full, or if the caller was revoked during the wait.
func (q auditorQueue) awaitTurn(ctx context.Context) (release func(), _ error) {
	caller, hasClient := rpcauth.PrincipalFrom(ctx)
	if !hasClient || caller.Token.Require(rpcauth.Grant(rpcauth.Admin)) == nil {
		return func() {}, nil
	}
	key := [32]byte(caller.Key)
	if !q.calls.Take(key) {
		return nil, connect.NewError(connect.CodeResourceExhausted, "too many requests are already waiting")
	}
	select {
	case q.turn <- struct{}{}:
	case <-ctx.Done():
		q.calls.GiveBack(key)
		return nil, ctx.Err()
	}
	release = func() {
		<-q.turn
		q.calls.GiveBack(key)
	}
	// Threat K22: a queue of slow searches would otherwise outlast the eviction of their client.
	if caller.Recheck() != nil {
		release()
		return nil, connect.NewError(connect.CodeUnauthenticated, string(rpcauth.Unauthenticated))
	}
	return release, nil
}
