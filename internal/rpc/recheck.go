package rpc

import (
	"context"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/rpcauth"
)

// recheckInterval is how often an idle stream checks whether its client is still valid.
const recheckInterval = 5 * time.Second

// recheckCallers ends a call whose client has expired or was revoked after the gate admitted it. The gate decides
// on the headers alone, and a client can delay the body or keep a stream open for days.
func recheckCallers() connect.ServerInterceptor {
	rules := Rules()
	return func(next connect.ServerFunc) connect.ServerFunc {
		return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
			caller, hasClient := rpcauth.PrincipalFrom(ctx) // a call through the host socket has no client
			if !hasClient || rules[spec.Procedure].Anyone {
				return next(ctx, spec, stream)
			}
			request := checkedRequest{stream, caller}
			if spec.StreamType == connect.StreamTypeUnary {
				return next(ctx, spec, request)
			}
			ctx, cancel := context.WithCancel(ctx)
			watched := make(chan error)
			go func() { watched <- watchCaller(ctx, cancel, caller) }()
			err := next(ctx, spec, checkedStream{request})
			cancel()
			if refusal := <-watched; refusal != nil {
				return refusal
			}
			return err
		}
	}
}

// watchCaller calls cancel and returns the refusal as soon as the caller is invalid. It returns nil if ctx ends first.
func watchCaller(ctx context.Context, cancel context.CancelFunc, caller *rpcauth.Principal) error {
	defer cancel()
	for retry.Sleep(ctx, recheckInterval) {
		if err := checkCaller(caller); err != nil {
			return err
		}
	}
	return nil
}

// checkCaller returns the same refusal as the gate if the caller is not valid any more.
func checkCaller(caller *rpcauth.Principal) error {
	if err := caller.Recheck(); err != nil {
		return connect.NewError(connect.CodeUnauthenticated, rpcauth.DescribeRefusal(err))
	}
	return nil
}

// checkedRequest wraps the server side of a call, and checks the caller again after the request has arrived.
type checkedRequest struct {
	connect.ServerStream
	caller *rpcauth.Principal
}

func (r checkedRequest) Receive(message any) error {
	if err := r.ServerStream.Receive(message); err != nil {
		return err
	}
	return checkCaller(r.caller)
}

// checkedStream is like checkedRequest, but also checks the caller before each response.
type checkedStream struct{ checkedRequest }

func (s checkedStream) Send(message any) error {
	if err := checkCaller(s.caller); err != nil {
		return err
	}
	return s.ServerStream.Send(message)
}
