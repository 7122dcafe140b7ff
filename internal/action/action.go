// Package action has the commands of the operator's that a handler may have run: how a
// handler's run asks for one, and how the agent runs it.
//
// A run is confined, and an action is not: it runs as the agent's own user, with all rights of that
// user. So all that a run can say is a name. Which command that stands for, the agent's settings say.
//
// The run says it on a socket without a path. The agent gives its program a descriptor that
// leads there, with the number Descriptor, and no other process has one. A connection carries
// one packet each way: the name, and the Outcome as JSON.
package action

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/pattern"
)

// Descriptor is the number of the descriptor in a run. Scripts use small ones themselves, and
// a run may have 64.
const Descriptor = 50

// Action is a command of the operator's, with the name that handlers ask for it by.
type Action struct {
	Name string
	Line string // for /bin/sh -c
}

const (
	maxName    = 64
	maxProblem = 1 << 10
	maxOutcome = 8 << 10 // JSON writes a byte as six at most
)

// namePattern matches the characters of a name. A count of them would take 60 KiB in every process.
var namePattern = pattern.New(`^[A-Za-z0-9._-]+$`)

// CheckName returns an error unless an action can be called that.
func CheckName(name string) error {
	if len(name) > maxName || !namePattern().MatchString(name) {
		return fmt.Errorf("%.*q: an action has a name of 1 to %d letters, digits, dots, underscores and dashes", maxName, name, maxName)
	}
	return nil
}

// Outcome is what became of an action.
type Outcome struct {
	ExitCode int    // of the command; -1 if there is none
	Problem  string // why there is none

	Forbidden bool // the handler may not ask for this action
}

// NotCompleted is the outcome of an action that did not run, or not to its end.
func NotCompleted(why string) Outcome {
	return Outcome{ExitCode: -1, Problem: why[:min(len(why), maxProblem)]}
}

// ErrNone says that this process cannot ask for actions: it is in no handler's run, or the
// handler may ask for none.
var ErrNone = errors.New("no action can be asked for here")

func parseOutcome(packet []byte) (o Outcome, err error) {
	if err := json.Unmarshal(packet, &o); err != nil || o.ExitCode < -1 || o.ExitCode > 255 {
		return Outcome{}, fmt.Errorf("the agent did not say what became of the action (%v)", err)
	}
	return o, nil
}
