package slots

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"runtime/debug"
	"sync"
)

// errInternal is returned if a handshake has panicked.
var errInternal = errors.New("internal error in a TLS handshake")

var firstPanic sync.Once

// Handshake is conn.HandshakeContext, but converts a panic to an error. The peer is unauthenticated, so only the first
// panic is logged. It goes to the default logger, which writes to standard error.
//
// This is safe only because the callbacks of a handshake release their locks by defer, and change no shared state
// except verified root certificates. Do not recover in code that runs after the handshake.
func Handshake(ctx context.Context, conn *tls.Conn) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			firstPanic.Do(func() { slog.Error(errInternal.Error(), "cause", cause, "stack", string(debug.Stack())) })
			err = errInternal
		}
	}()
	return conn.HandshakeContext(ctx)
}
