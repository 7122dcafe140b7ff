// Package action implements actions: fixed commands from the operator's settings that run outside the sandbox.
//
// An action has all privileges of its user, so it receives no data except an argument that its ArgumentRule accepts.
// A handler can only send its name, and the agent's settings map that name to a command.
//
// The agent creates a Server for each run. It has two pipes, because a run may be unable to open sockets. Only the run
// has their descriptors. The run calls Ask, and the agent calls Action.Run. A request is a line with a random id and
// the name. Its answer is a line with that id and the Outcome as JSON.
package action

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/handler/internal/capture"
	"github.com/secgossip/secgossip/internal/parse/pattern"
	"github.com/secgossip/secgossip/internal/problem"
)

// Descriptor is the descriptor number for the requests of a run, and the next number is for the answers. Both are
// above the small numbers that scripts use, and fit a limit of 64 open files.
const Descriptor = 50

// Action is an operator's command and the name by which handlers request it.
type Action struct {
	Name string
	Line string // command for a shell

	// User is empty if the settings define the action as a text. Such an action runs with /bin/sh as the agent's user,
	// and of the following fields only LockFile and Kill apply.
	User      string
	Timeout   time.Duration
	MaxAnswer int    // maximum size of Report.Answer; 0 unless the action answers queries
	LockFile  string // file whose lock excludes other runs of the action
	Script    string // file that the agent's user opens for the command as ScriptPath; usually empty

	// MaxHosts, if not 0, is the number of hosts that an event may name. An event for all hosts names none.
	MaxHosts int `json:",omitzero"`

	Rule     ArgumentRule `json:",omitzero"`
	Argument string       `json:",omitempty"` // result of Rule.ParsePayload for one run
	RunID    string       `json:",omitempty"` // lets the next agent find the result of one run; see AwaitDetached
	// MayReboot lets a run last until the next boot has finished, if its command shuts the host down. It needs RunID.
	MayReboot bool `json:",omitzero"`

	Live *LiveOutput `json:"-"` // receives the output of one run; may be nil

	// Kill may be nil. Closing it kills a run that is ending, without the rest of its CleanupTime.
	Kill <-chan struct{} `json:"-"`
}

// LiveOutput holds a function that returns the output of a running command. It is nil until the command starts.
type LiveOutput = atomic.Pointer[func() (stdout, stderr capture.Output)]

// HasUser reports whether the settings define the action as a mapping, which requires a user.
func (a Action) HasUser() bool { return a.User != "" }

// Definitions holds the actions of one handler that the settings define as a mapping.
type Definitions struct {
	// WithUser holds the handler's actions that have a user, by name.
	WithUser map[string]Action
	// Direct is the name of the action that runs in place of a program. It is empty for a handler.
	Direct string
}

// CleanupTime is the time between the first signal to a run and SIGKILL. The run may have to remove a snapshot or a
// lock.
const CleanupTime = 30 * time.Second

// ScriptPath is the path at which a command finds Action.Script.
const ScriptPath = "/proc/self/fd/3"

const (
	maxName    = 64
	maxProblem = 1 << 10
)

// namePattern matches the characters of a name. CheckName tests the length separately, because a counted
// repetition would need 60 KiB in every process.
var namePattern = pattern.New(`^[A-Za-z0-9._-]+$`)

// CheckName returns an error if name is not a valid action name.
func CheckName(name string) error {
	if len(name) > maxName || !namePattern().MatchString(name) {
		return fmt.Errorf("%.*q: an action's name must be 1 to %d letters, digits, dots, underscores and dashes",
			maxName, name, maxName)
	}
	return nil
}

// Outcome is the result of an action.
type Outcome struct {
	ExitCode int    // exit code of the command, or -1
	Problem  string // why there is no exit code

	Forbidden bool // the handler is not allowed to request this action
}

// NotCompleted returns the outcome of an action that did not run or did not finish.
func NotCompleted(why string) Outcome {
	return Outcome{ExitCode: -1, Problem: why[:min(len(why), maxProblem)]}
}

// ErrForbidden is the error for an Outcome with Forbidden set.
var ErrForbidden = problem.WithFix(errors.New("this handler is not allowed to run it"),
	"add it to the actions list in the handler's settings")

// ErrPayload is returned if a payload breaks an ArgumentRule. Otherwise "maintenance off" would start maintenance.
var ErrPayload = errors.New("the action refused the payload")

// ErrHosts is returned if an event names more hosts than Action.MaxHosts, or none.
var ErrHosts = errors.New("the action refused an event for too many hosts")

// CheckHosts returns an error that wraps ErrHosts, unless the action accepts an event that names count hosts.
func (a Action) CheckHosts(count int) error {
	if a.MaxHosts == 0 || (count > 0 && count <= a.MaxHosts) {
		return nil
	}
	return fmt.Errorf("the action has max-hosts: %d, so select hosts with --node%.0w", a.MaxHosts, ErrHosts)
}

// ErrNone is returned if this process is not part of a handler's run, or if the handler has no actions.
var ErrNone = errors.New("no action can be asked for here")

// ErrCancelled is the context cause that makes Action.Run end the command. After any other cause, a command
// that runs as a systemd service continues.
var ErrCancelled = errors.New("killed: a client has stopped its run, or a later value or event has replaced it")

func parseOutcome(packet []byte) (o Outcome, err error) {
	if err := json.Unmarshal(packet, &o); err != nil || o.ExitCode < -1 || o.ExitCode > 255 {
		return Outcome{}, fmt.Errorf("the agent sent no valid outcome for the action (%v)", err)
	}
	return o, nil
}
