//go:build !linux

package action

import (
	"context"
	"errors"
	"os"
	"time"
)

// No handler runs on this system, so nobody asks.
var errUnsupported = errors.New("actions run on Linux only")

// Door is of no use on this system: Open makes none.
type Socket struct{}

// Open returns an error.
func Open(string, func(context.Context, string) Outcome) (*Socket, error) { return nil, errUnsupported }

// Handle returns nil.
func (*Socket) Handle() *os.File { return nil }

// Close does nothing.
func (*Socket) Close() {}

// Ask returns ErrNone.
func Ask(context.Context, string) (Outcome, error) { return Outcome{}, ErrNone }

// Run runs nothing.
func (Action) Run(context.Context, time.Duration, <-chan struct{}) (Outcome, []byte) {
	return NotCompleted(errUnsupported.Error()), nil
}

// Main returns: no process runs an action.
func Main() {}
