//go:build !linux

package action

import (
	"context"
	"errors"
	"os"
	"time"
)

// errUnsupported is returned because handlers and their actions run only on Linux.
var errUnsupported = errors.New("actions run on Linux only")

// Server is a stub on this platform. Open never returns one.
type Server struct{}

// Open returns an error.
func Open(func(context.Context, string) Outcome) (*Server, error) { return nil, errUnsupported }

// Handles returns nil.
func (*Server) Handles() []*os.File { return nil }

// Close does nothing.
func (*Server) Close() {}

// Ask returns ErrNone.
func Ask(context.Context, string) (Outcome, error) { return Outcome{}, ErrNone }

// Run returns an outcome that reports the unsupported platform.
func (Action) Run(context.Context, time.Duration, <-chan struct{}) Report {
	return NotRun(errUnsupported.Error())
}

// AwaitIdle returns nil, because no action runs on this platform.
func (Action) AwaitIdle(context.Context) error { return nil }

// CreateLock does nothing.
func (Action) CreateLock() {}

// IsDetached returns false.
func (Action) IsDetached() bool { return false }

// IsRunning returns false.
func (Action) IsRunning() bool { return false }

// CanEndDetached returns false.
func (Action) CanEndDetached() bool { return false }

// AwaitDetached returns an outcome that reports the unsupported platform.
func (Action) AwaitDetached(context.Context, <-chan struct{}) (Report, time.Time) {
	return NotRun(errUnsupported.Error()), time.Now()
}

// IsRootSystemdService returns false.
func IsRootSystemdService() bool { return false }

// Main does nothing.
func Main() {}
