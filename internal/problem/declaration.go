package problem

import (
	"cmp"
	"maps"
	"slices"
)

// Declaration describes one kind of problem. In its texts and commands, {1} stands for the first argument of New, {2}
// for the second argument, and so on.
type Declaration struct {
	Code     string // name for scripts and alerts, with a row in docs/reference/troubleshooting.md; never change it
	Severity Severity
	Kind     Kind // default: Other
	Text     string
	Cause    string
	Fix      Fix

	// Key identifies a problem whose text changes while it lasts. If Key is empty, the text identifies the problem.
	Key string
	// IsUnshared keeps the problem out of gossip, because other hosts detect it themselves or could not
	// receive it.
	IsUnshared bool
	// IsUnanswered is true if the only symptom is that members do not answer.
	IsUnanswered bool
	// IsStored is true if the problem outlasts a restart of the agent. Other hosts keep showing it meanwhile.
	IsStored bool
}

// declarations holds all declarations by code. Only the initializers of this package's variables write to it.
var declarations = make(map[string]*Declaration)

// declare records d under its code.
func declare(d Declaration) *Declaration {
	if declarations[d.Code] != nil {
		panic("the code of a problem is declared twice: " + d.Code)
	}
	declarations[d.Code] = &d
	return &d
}

// withWording returns a copy of d with the Text, Cause, Key, Fix and IsUnshared of words, where these are set. The copy
// has the same code as d.
func (d Declaration) withWording(words Declaration) *Declaration {
	d.Text, d.Cause = cmp.Or(words.Text, d.Text), cmp.Or(words.Cause, d.Cause)
	d.Key = cmp.Or(words.Key, d.Key)
	d.IsUnshared = d.IsUnshared || words.IsUnshared
	if words.Fix != nil {
		d.Fix = words.Fix
	}
	return &d
}

// New returns a problem of this kind. It formats each argument with fmt.Sprint, and quotes the argument in commands.
func (d *Declaration) New(args ...any) Problem {
	p := Problem{
		Code: d.Code, Severity: d.Severity, Kind: cmp.Or(d.Kind, Other), Unanswered: d.IsUnanswered,
		What: expand(d.Text, args).String(), Cause: expand(d.Cause, args).String(), key: expand(d.Key, args).String(),
		isUnshared: d.IsUnshared,
	}
	SetFix(&p, d.Fix.With(args...))
	return p
}

// Explain returns err as a Problem that has the code and the fix of d.
func (d *Declaration) Explain(err error) error { return d.Wrap(err, "{}", d.Fix) }

// Wrap is like Explain, with a fix for this error. The other arguments are those of [Do].
func (d *Declaration) Wrap(err error, text string, args ...any) *Problem {
	p := &Problem{Code: d.Code, Severity: Critical, Kind: cmp.Or(d.Kind, Other), Err: err}
	SetFix(p, Do(text, args...))
	return p
}

// DeclarationOf returns the declaration of a code. It returns Unknown for a code that this version lacks.
func DeclarationOf(code string) *Declaration { return cmp.Or(declarations[code], Unknown) }

// Codes returns all declared codes in alphabetical order.
func Codes() []string { return slices.Sorted(maps.Keys(declarations)) }
