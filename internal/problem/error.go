package problem

import "errors"

// ErrorLabel is the prefix of a command's error message. Log writers give such a line the level ERROR.
const ErrorLabel = "secgossip: error: "

// LabeledHintOf returns the fix that err carries, or "" if err has none. A command that must run on another host
// begins with a label such as "keeper: ".
func LabeledHintOf(err error) string {
	var hinted interface{ Step() string }
	if errors.As(err, &hinted) {
		return hinted.Step()
	}
	return ""
}

// RemoveHostLabels removes labels such as "keeper: " from the commands in the field Next of each Problem in
// err, and returns err. Public packages call it, because no shell can run a command with a label.
// Problem.Step still returns the labels.
func RemoveHostLabels(err error) error {
	for _, part := range flatten(err) {
		if p, ok := part.(*Problem); ok {
			p.labeledNext, p.Next = p.Step(), p.Hint()
		}
	}
	return err
}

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

// Find returns the first Problem with a code that err wraps, or nil.
func Find(err error) *Problem {
	found, ok := errors.AsType[*Problem](err)
	if ok && found.Code == "" {
		return Find(found.Err)
	}
	return found
}
