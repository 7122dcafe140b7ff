package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// An agent that has no free slot closes a new connection without a reply, or answers with retryHeader. It executes no
// call on that connection, so the client redials.
//
// An agent that accepts a connection sends its HTTP/2 settings. Only a repeatable call may precede that first record,
// because a connection may also break after the agent has read the call.

const (
	// dialPause is the initial pause before a redial, with ±50% jitter. It doubles up to maxDialPause.
	dialPause    = 20 * time.Millisecond
	maxDialPause = 500 * time.Millisecond
	// dialRetryTimeout limits the redials of a peer that closes each connection at once, and so may be no agent.
	dialRetryTimeout = 8 * time.Second

	// retryHeader marks the response on a connection that exceeds the quota.
	retryHeader = "Secgossip-Redial"
)

// redialTransport is an HTTP/2 transport that waits for a connection slot until shortly before the deadline of a call.
type redialTransport struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t redialTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, rule, limit := r.Context(), ruleOf(r.URL.Path), time.Now().Add(dialRetryTimeout)
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = time.Now().Add(DefaultTimeout)
	}
	isEarly := rule == repeatAfterLoss || rule == readsHost
	for pause := dialPause; ; pause = min(2*pause, maxDialPause) {
		begun := time.Now()
		response, isAccepted, err := t.sendOnce(r, dialOrder{deadline, isEarly})
		var mayRedial bool
		switch {
		case err == nil:
			mayRedial = isOverQuota(response)
		case errors.Is(err, ErrNoSlot):
			mayRedial, limit = true, time.Now().Add(dialRetryTimeout)
		case errors.Is(err, errClosedInHandshake):
			mayRedial = time.Now().Before(limit)
		case !isAccepted && !isDialError(err):
			mayRedial = time.Now().Before(limit) // net/http may have lost the reason, which the next dial waits for
		}
		// If the deadline interrupted an attempt, the caller would not learn the reason.
		if !mayRedial || ctx.Err() != nil || time.Until(deadline) < time.Since(begun)+2*pause {
			return response, err
		}
		if err == nil {
			response.Body.Close()
		}
		if !retry.Sleep(ctx, pause/2+rand.N(pause)) {
			return nil, ctx.Err()
		}
		r, isEarly = r.WithContext(ctx), false
		if r.Body, err = r.GetBody(); err != nil { // Connect sets GetBody, because no procedure streams its request
			return nil, err
		}
	}
}

// sendOnce sends a request. Unless order.isEarly is set, it first waits for the agent's first record. isAccepted
// reports whether the agent has accepted the connection.
func (t redialTransport) sendOnce(r *http.Request, order dialOrder) (_ *http.Response, isAccepted bool, _ error) {
	var conn *peekConn
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		conn = got.Conn.(*tls.Conn).NetConn().(*peekConn)
		if !order.isEarly {
			conn.awaitAcceptance(r.Context()) // an early call may have opened this connection
		}
	}})
	response, err := t.Transport.RoundTrip(r.WithContext(context.WithValue(ctx, dialOrderKey{}, order)))
	return response, conn != nil && conn.isAccepted.Load(), err
}

func isOverQuota(response *http.Response) bool { return response.Header.Get(retryHeader) != "" }

// isDialError reports whether a call has failed before it had a connection.
func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}
