package problem

import (
	"errors"
)

// LabeledHintOf returns the fix that err carries, or "" if err has none. A command that must run on another host
// begins with a label such as "keeper: ".
func LabeledHintOf(err error) string {
	var hinted interface{ Step() string }
	if errors.As(err, &hinted) {
		return hinted.Step()
	}
	return ""
}

// RemoveHostLabels removes labels such as "keeper: " from the commands in the field Next of each Problem in err, and
// returns err. Public packages call it, because no shell can run a command with a label. Problem.Step still returns the
// labels.
func RemoveHostLabels(err error) error {
	switch e := err.(type) {
	case *Problem:
		e.labeledNext, e.Next = e.Step(), e.Hint()
		RemoveHostLabels(e.Err)
	case interface{ Unwrap() error }:
		RemoveHostLabels(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			RemoveHostLabels(part)
		}
	}
	return err
}

// Find returns the first Problem with a code that err wraps, or nil.
func Find(err error) *Problem {
	found, ok := errors.AsType[*Problem](err)
	if ok && found.Code == "" {
		return Find(found.Err)
	}
	return found
}
