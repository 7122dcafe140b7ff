package link

import (
	"errors"

	"github.com/secgossip/secgossip/internal/problem"
)

// ErrSetup is returned if the agent did not start because of its settings or its home. Nothing was changed,
// and a retry would fail in the same way.
var ErrSetup = errors.New("not started")

// ErrStartCanceled is returned if the agent was stopped during startup.
var ErrStartCanceled = errors.New("stopped while it was starting")

// ErrNoAnswer is returned if the runner does not answer a call in time.
var ErrNoAnswer = errors.New(
	"the runner of the agent did not answer in time; if the log shows no cause, restart the agent")

// ErrNoReply is returned if the network process does not answer a call in time.
var ErrNoReply = errors.New(
	"the network process of the agent did not answer in time; if the log shows no cause, restart the agent")

// ErrInvalid is returned for a message that only a faulty or compromised process would send.
var ErrInvalid = errors.New("invalid message between the processes of the agent")

var errOutOfBounds = errors.New("a field of the message is out of bounds")

// Error is an error of the other process.
type Error struct {
	Code    string // code of the problem
	Text    string
	Fix     problem.Fix
	IsSetup bool // the error wraps ErrSetup
	IsBusy  bool // the function did not run, because its Pool was full
}

// NewError converts err for the link. It returns nil for nil.
func NewError(err error) *Error {
	if same, ok := err.(*Error); ok || err == nil {
		return same
	}
	e := &Error{
		Code: problem.New(err, "").Code, Text: TruncateText(err.Error(), MaxText), IsSetup: errors.Is(err, ErrSetup),
	}
	// A path in the fix may contain invalid UTF-8, which would end the link.
	e.Fix = problem.FixOf(err).Map(func(text string) string { return TruncateText(text, MaxText) })
	if !e.isValid() {
		e.Fix = problem.Do(TruncateText(e.Fix.String(), MaxText))
	}
	return e
}

func (e *Error) Error() string { return e.Text }

// Unwrap returns a Problem with the code and the fix of the original error.
func (e *Error) Unwrap() error {
	return problem.DeclarationOf(e.Code).Wrap(errors.New(e.Text), "{}", e.Fix)
}

// Is reports whether target is ErrSetup and the original error wraps it.
func (e *Error) Is(target error) bool { return e.IsSetup && target == ErrSetup }

func (e *Error) isValid() bool {
	return e == nil || len(e.Fix) <= MaxList && areTextsWithinSize(MaxText, e.Code, e.Text, e.Fix.Labeled())
}

// Problem is a lasting problem that the runner has found and worded.
type Problem struct {
	Code, Key, What, Cause string
	Severity               problem.Severity
	Fix                    problem.Fix
}

// NewProblem converts p for the link. A path in its texts may contain invalid UTF-8, which would end the link.
func NewProblem(p problem.Problem) Problem {
	truncate := func(text string) string { return TruncateText(text, MaxText) }
	return Problem{
		Code: p.Code, Key: truncate(problem.KeyOf(p)), What: truncate(p.What), Cause: truncate(p.Cause),
		Severity: p.Severity, Fix: problem.FixOf(&p).Map(truncate),
	}
}

// Restore returns the problem that was passed to NewProblem.
func (p Problem) Restore() problem.Problem {
	restored := problem.Problem{
		Code: p.Code, Kind: problem.DeclarationOf(p.Code).Kind, Severity: p.Severity, What: p.What, Cause: p.Cause,
	}
	problem.SetKey(&restored, p.Key)
	problem.SetFix(&restored, p.Fix)
	return restored
}
