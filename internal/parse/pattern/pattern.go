// Package pattern compiles regular expressions with little time and memory.
package pattern

import (
	"regexp"
	"sync"
)

// New returns a function that compiles the expression on first use, and panics if text is not valid. Every command and
// every handler run starts a new process, and most processes use few of the expressions.
func New(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// CompileSmall is like regexp.Compile, for an expression from another program. If an expression begins with an anchor,
// regexp copies a class of characters for each repetition, which takes 8 MB for ^\pL{990}$. CompileSmall prevents that
// with an empty group before the anchor. The caller must have parsed the expression, because that group would appear in
// an error, and would make a leading repetition valid.
func CompileSmall(expression string) (*regexp.Regexp, error) {
	return regexp.Compile(`(?:)` + expression)
}
