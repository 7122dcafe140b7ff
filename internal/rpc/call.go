package rpc

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect/v2"
)

// CallWithTimeout makes one call of the API within a time limit.
func CallWithTimeout[Request, Response any](ctx context.Context, limit time.Duration, call func(context.Context, Request) (Response, error), request Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return call(ctx, request)
}

// ErrorText returns the text of err for the user. For an error from the agent, it omits the RPC code.
func ErrorText(err error) string {
	if answer, ok := errors.AsType[*connect.Error](err); ok && answer.IsRemote() && answer.Message() != "" {
		return answer.Message()
	}
	return err.Error()
}
