package link

import (
	"errors"
	"time"
)

// What both processes go by.

// ErrSetup says that the agent was not started because of its settings or its home;
// nothing was changed. It would fail again in the same way.
var ErrSetup = errors.New("not started")

// ErrNoAnswer says that the runner is stuck, or too busy.
var ErrNoAnswer = errors.New("the runner of the agent did not answer in time; if the log does not say why, restart the agent")

// ErrStartCanceled says that the agent was stopped before it had started.
var ErrStartCanceled = errors.New("stopped while it was starting")

const (
	// CloseTimeout bounds how long handlers and calls may take to end.
	CloseTimeout = 5 * time.Second

	// InUseTimeout is how long the home or a port may be in use by another agent before the
	// start fails: an agent that stops takes 5 s at most to leave, and its handlers have 3 s.
	InUseTimeout = 10 * time.Second

	// MaxReloads is how many reloads wait for the one that is under way.
	MaxReloads = 8
)
