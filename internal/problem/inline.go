package problem

import (
	"fmt"
	"strings"
)

// InlineFix is a fix that is part of the text of an error, because logs show only that text.
type InlineFix struct {
	Lead string // separator between the description and Text
	Text string // the fix as it appears in the error
	Hint string // the fix with its commands in backquotes
}

// fixLead is the separator between a description and its fix.
const fixLead = "; fix: "

// JoinFix returns a description with its fix as one text. The fix may be empty.
func JoinFix(description, fix string) string {
	if fix == "" {
		return description
	}
	return description + fixLead + fix
}

// RunLead is the separator between a description and a fix that begins with a command.
const RunLead = "; run: "

// WithFix returns err with a fix at the end of its text. The arguments are those of Fix.Format.
func WithFix(err error, fix Fix, args ...any) error { return WithFixAfter(err, fixLead, fix, args...) }

// WithCommand is like WithFix, for a fix that is one command.
func WithCommand(err error, line string, args ...any) error {
	return WithFixAfter(err, RunLead, Run(line), args...)
}

// WithFixAfter is like WithFix, but joins the text of err and the fix with lead.
func WithFixAfter(err error, lead string, fix Fix, args ...any) error {
	inline := InlineFix{Lead: lead, Text: fix.formatInline(args), Hint: fix.Format(args...)}
	return inline.AttachTo(fmt.Errorf("%w%s%s", err, lead, inline.Text))
}

// AttachTo wraps err so that Split and FindFix return f. The text of err must already contain the fix. Use it
// to restore the fix of an error that was passed on as a string.
func (f InlineFix) AttachTo(err error) error { return &inlineError{err, f} }

type inlineError struct {
	error
	fix InlineFix
}

func (e *inlineError) Unwrap() error { return e.error }

// Split returns the text of err without its inline fix, and that fix. The fix is empty if err has none.
func Split(err error) (description string, fix InlineFix) {
	fix = FindFix(err, err.Error())
	return strings.Replace(err.Error(), fix.Lead+fix.Text, "", 1), fix
}

// FindFix returns the first inline fix of err that appears in text. text is a substring of err.Error().
func FindFix(err error, text string) InlineFix {
	for _, part := range flatten(err) {
		var fix InlineFix
		switch part := part.(type) {
		case *inlineError:
			fix = part.fix
		case interface{ FixCommand() string }:
			fix = InlineFix{fixLead, part.FixCommand(), "`" + part.FixCommand() + "`"}
		}
		if fix.Text != "" && strings.Contains(text, fix.Lead+fix.Text) {
			return fix
		}
	}
	return InlineFix{}
}
