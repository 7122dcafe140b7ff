// Package pattern compiles regular expressions on first use. Every command and every handler run starts a new
// process, and most processes use few of the expressions. Compiling all of them at startup would waste time.
package pattern

import (
	"regexp"
	"sync"
)

// New returns a function that returns the compiled expression. The function panics if text is not valid.
func New(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}
