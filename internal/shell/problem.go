package shell

import (
	"cmp"
	"errors"
	"strings"
)

// Problem is an error with a hint that describes the operator's next step. Commands, doctor and the API show the hint.
type Problem struct {
	Err  error
	Next string // the hint; a command in it may begin with a host label such as "keeper: "

	labeledNext string // Next as it was before RemoveHostLabels
}

func (p *Problem) Error() string { return p.Err.Error() }
func (p *Problem) Unwrap() error { return p.Err }

// Hint returns the advice for the operator as plain text. It removes the labels, such as "keeper: ", that name the host
// on which a command must run.
func (p *Problem) Hint() string { return PlainHint(p.Next) }

// Step returns the advice for the operator. Unlike Hint, it keeps the labels, such as "keeper: ", that name the host on
// which a command must run.
func (p *Problem) Step() string { return cmp.Or(p.labeledNext, p.Next) }

// LabeledHintOf returns the advice for the operator that err carries, or "" if err has none. A command in the advice that must
// run on another host begins with a label such as "keeper: ".
func LabeledHintOf(err error) string {
	var problem interface{ Step() string }
	if errors.As(err, &problem) {
		return problem.Step()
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
		for _, one := range e.Unwrap() {
			RemoveHostLabels(one)
		}
	}
	return err
}

// CutFix splits the text of an error at "; fix: ". Errors of handlers have this form, because logs and other processes
// receive only their text.
func CutFix(text string) (problem, fix string, found bool) { return strings.Cut(text, "; fix: ") }
