package slots

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
)

// handshakePanic is the error of a TLS handshake that has panicked.
type handshakePanic struct{ cause, stack string }

func (p *handshakePanic) Error() string {
	return fmt.Sprintf("internal error in a TLS handshake: %.200q", p.cause)
}

// Handshake is like conn.HandshakeContext, but returns a panic as an error.
//
// Threat N12: the callbacks of a handshake parse the certificates of any peer. They release their locks by defer, and
// store only verified root certificates. Code after the handshake must not recover, because its locks would stay held.
func Handshake(ctx context.Context, conn *tls.Conn) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = &handshakePanic{cause: fmt.Sprint(cause), stack: string(debug.Stack())}
		}
	}()
	return conn.HandshakeContext(ctx)
}

// PanicLog logs only the first panic in the handshakes of a port, because any peer could repeat that panic.
type PanicLog struct {
	Logger *slog.Logger
	once   sync.Once
}

// Record reports whether err is a panic that Handshake has returned. It logs the first such error with its stack.
func (l *PanicLog) Record(err error) bool {
	p, isPanic := errors.AsType[*handshakePanic](err)
	if isPanic {
		l.once.Do(func() { l.Logger.Error("internal error in a TLS handshake", "cause", p.cause, "stack", p.stack) })
	}
	return isPanic
}
