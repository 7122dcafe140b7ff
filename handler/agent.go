package handler

import (
	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/internal/runs/action"
)

// This file has the parts of public types that only the agent and its commands use. See package private.

type (
	specPart   = private.Part[specActions]
	configPart = private.Part[agentConfig]
	runnerPart = private.Part[agentCalls]
)

// specActions holds the actions of a Spec that the settings define as a mapping.
type specActions struct {
	// WithUser holds the entries of Settings.Actions that have a user, by name.
	WithUser map[string]action.Action
	// Direct is the name of the action that runs in place of a program. It is empty for a handler.
	Direct string
}

// agentConfig holds the private part of a Config.
type agentConfig struct {
	Home string // the agent's home, whose scripts actions may run
}

// agentCalls holds the private methods of a Runner.
type agentCalls struct {
	// ListFailedRuns returns the run of each unresolved failure, oldest first, also from before a restart.
	ListFailedRuns func() []RunState
}
