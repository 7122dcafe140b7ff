package problem

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// InlineFix is a fix that is part of the text of an error, because logs and Go programs show only that text.
type InlineFix struct {
	Lead string // separator between the description and the fix
	Fix  Fix
}

// These separators precede an inline fix.
const (
	fixLead = "; fix: "
	RunLead = "; run: " // for a fix that begins with a command
)

// JoinFix returns a description with its fix as one text. The fix may be empty.
func JoinFix(description, fix string) string { return Join(fixLead, Do(description), Do(fix)).String() }

// WithFix returns err with a fix at the end of its text. The arguments are those of [Do].
func WithFix(err error, text string, args ...any) error {
	return WithFixAfter(err, fixLead, text, args...)
}

// WithCommand is like WithFix, for a fix that is one command. The arguments are those of [Here].
func WithCommand(err error, line string, args ...any) error {
	return WithFixAfter(err, RunLead, "{}", Here(line, args...))
}

// WithFixAfter is like WithFix, but joins the text of err and the fix with lead.
func WithFixAfter(err error, lead, text string, args ...any) error {
	inline := InlineFix{lead, Do(text, args...)}
	return inline.AttachTo(fmt.Errorf("%w%s%s", err, lead, inline))
}

// String returns the fix as it appears in the error. A single command at either end has no backquotes. A command at
// the end follows a colon.
func (f InlineFix) String() string {
	isCommand := func(part Part) bool { return part.IsCommand }
	switch i := slices.IndexFunc(f.Fix, isCommand); {
	case i == 0 && !slices.ContainsFunc(f.Fix[1:], isCommand):
		return f.Fix[0].Text + f.Fix[1:].String()
	case i > 0 && i == len(f.Fix)-1:
		return strings.TrimSpace(f.Fix[:i].String()) + ": " + f.Fix[i].Text
	}
	return f.Fix.String()
}

// AttachTo wraps err so that Split returns f. The text of err must already contain the fix.
func (f InlineFix) AttachTo(err error) error { return &inlineError{err, f} }

type inlineError struct {
	error
	fix InlineFix
}

func (e *inlineError) Unwrap() error { return e.error }

// Split returns the text of a single error without its inline fix, and that fix. The fix is empty if err has none.
func Split(err error) (description string, fix InlineFix) {
	var unsafe interface{ FixCommand() string }
	if inline, ok := errors.AsType[*inlineError](err); ok {
		fix = inline.fix
	} else if errors.As(err, &unsafe) && unsafe.FixCommand() != "" {
		fix = InlineFix{fixLead, Here(unsafe.FixCommand())}
	}
	// The errors that wrap the fix have copied its text, and may have added text after it.
	if before, after, ok := strings.Cut(err.Error(), fix.Lead+fix.String()); ok {
		return before + after, fix
	}
	return err.Error(), InlineFix{}
}
