package link

import (
	"errors"
	"time"
)

// This file holds the errors and timeouts that both processes share.

// ErrSetup is returned if the agent did not start because of its settings or its home. Nothing was changed,
// and a retry would fail in the same way.
var ErrSetup = errors.New("not started")

// ErrNoAnswer is returned if the runner does not answer a request in time.
var ErrNoAnswer = errors.New("the runner of the agent did not answer in time; if the log shows no cause, restart the agent")

// ErrStartCanceled is returned if the agent was stopped during startup.
var ErrStartCanceled = errors.New("stopped while it was starting")

const (
	// CloseTimeout limits how long handlers and calls may take to end.
	CloseTimeout = 5 * time.Second

	// InUseTimeout is how long startup waits for a home or a port that another agent uses. A stopping agent
	// needs at most 5 s to leave, and its handlers get 3 s.
	InUseTimeout = 10 * time.Second

	// MaxReloads is the maximum number of reloads that wait for the reload in progress.
	MaxReloads = 8
)
