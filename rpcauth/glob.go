package rpcauth

import (
	"errors"
	"fmt"
	"strings"
)

// checkGlob returns an error if glob is empty, contains "**", or contains a character that no name can have.
func checkGlob(glob string) error {
	if glob == "" {
		return fmt.Errorf("no name after the colon; use %q to match all names", "*")
	}
	if strings.Contains(glob, "**") {
		return fmt.Errorf("%q means the same as %q", "**", "*")
	}
	for _, c := range []byte(glob) {
		if c != '*' && c != '?' && !isNameByte(c) {
			return errors.New("the name pattern may contain only letters, digits, '.', '_', '-', ':', '@', '*' and '?'")
		}
	}
	return nil
}

// globCovers reports whether glob matches every name that text matches. text is a name or another glob. It
// takes time len(glob) * len(text) and does not allocate.
//
// One matcher handles both cases, because names never contain wildcards. So only a wildcard in glob can match
// a wildcard in text. `*` matches any sequence. `?` matches any single character except `*`, which stands for
// many. The test is sound but not complete: `*?` does not cover `?*`, although both match the same names.
func globCovers(glob, text string) bool {
	g, t := 0, 0
	star, resume := -1, 0 // last `*` in glob, and the end of its match in text
	for t < len(text) {
		switch {
		case g < len(glob) && glob[g] == '*':
			star, resume = g, t
			g++
		case g < len(glob) && (glob[g] == text[t] || glob[g] == '?' && text[t] != '*'):
			g++
			t++
		case star >= 0: // backtrack: the last `*` consumes one more character
			resume++
			g, t = star+1, resume
		default:
			return false
		}
	}
	return strings.Trim(glob[g:], "*") == ""
}
