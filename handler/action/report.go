package action

import (
	"slices"
	"syscall"

	"github.com/secgossip/secgossip/handler/internal/capture"
)

// maxOutput limits Report.Output and the result of Report.Tail, in bytes.
const maxOutput = 4 << 10

// Report describes one run of an action. A service sends it as JSON to an agent, which may be of another release.
type Report struct {
	Outcome Outcome
	Ending  Ending `json:",omitempty"`

	IsKilled bool           `json:",omitzero"` // the run was ended, and a process needed SIGKILL
	Signal   syscall.Signal `json:",omitzero"` // the signal from elsewhere that has ended the command's shell

	// Output is the end of both streams. For an action with a user, it holds only messages about the run.
	Output []byte

	// These fields are set only for an action with a user.
	Stdout capture.Output `json:",omitzero"`
	Stderr capture.Output `json:",omitzero"`
	Answer []byte         `json:",omitempty"` // the whole standard output; nil if it exceeds Action.MaxAnswer
}

// Ending is a reason for a missing exit code that callers must distinguish. It is empty in all other cases.
type Ending string

// The endings of a run.
const (
	NotStarted  Ending = "not started"
	TimedOut    Ending = "timed out"
	Interrupted Ending = "interrupted" // the agent has stopped first
	ShutDown    Ending = "shut down"   // the command has not succeeded, and the host was shutting down
	Unknown     Ending = "unknown"     // the command has succeeded, but systemd has not reported on the host
)

// NotRun returns the report for a command that has not started.
func NotRun(why string) Report { return Report{Outcome: NotCompleted(why), Ending: NotStarted} }

// Tail returns the last 4 KiB of all output.
func (r Report) Tail() []byte {
	all := slices.Concat(r.Output, r.Stdout.Bytes(), r.Stderr.Bytes())
	return slices.Clone(all[max(0, len(all)-maxOutput):])
}
