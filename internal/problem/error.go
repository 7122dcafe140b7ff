package problem

import (
	"cmp"
	"errors"
)

// ErrorLabel is the prefix of a command's error message. Log writers give such a line the level ERROR.
const ErrorLabel = "secgossip: error: "

// New returns err with a fix. The other arguments are those of [Do]. The result has the code of the Problem that err
// wraps, or else the code of [Failed].
func New(err error, text string, args ...any) *Problem {
	p := Failed.Wrap(err, text, args...)
	if inner, ok := errors.AsType[*Problem](err); ok {
		p.Code = cmp.Or(inner.Code, p.Code)
	}
	return p
}

// FixOf returns the fix of the outermost error in err that has a fix.
func FixOf(err error) Fix {
	var hinted interface{ Step() string }
	if !errors.As(err, &hinted) {
		return nil
	}
	p, ok := hinted.(*Problem)
	switch {
	case !ok:
		return ParseReleasedFix(hinted.Step())
	case p.Next != p.fix.String(): // a Go program or a health report has set the released field
		return ParseReleasedFix(p.Next)
	}
	return p.fix
}

// SetFix replaces the fix of p.
func SetFix(p *Problem, fix Fix) { p.fix, p.Next = fix, fix.String() }

// flatten returns err and all errors that it wraps, in the order in which errors.As visits them.
func flatten(err error) []error {
	if err == nil {
		return nil
	}
	all := append([]error{err}, flatten(errors.Unwrap(err))...)
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, part := range joined.Unwrap() {
			all = append(all, flatten(part)...)
		}
	}
	return all
}

// InSetting wraps err and records the key of the setting that caused it. The text of err does not change.
func InSetting(key string, err error) error { return &settingError{err, key} }

type settingError struct {
	error
	key string
}

func (e *settingError) Unwrap() error { return e.error }

// FindSetting returns the key that InSetting has recorded for line, or "". line is one line of err.Error().
func FindSetting(err error, line string) string {
	for _, part := range flatten(err) {
		if marked, ok := part.(*settingError); ok && marked.Error() == line {
			return marked.key
		}
	}
	return ""
}
