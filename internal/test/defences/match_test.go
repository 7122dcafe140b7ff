package defences

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// token matches a word or one other character, but no white space.
	token = regexp.MustCompile(`\w+|\S`)

	// variable matches a name from which a field or a method is selected, such as a receiver.
	variable = regexp.MustCompile(`(?:^|[^.\w])([a-z]\w*)\.\w`)
)

// replaceCode replaces the only occurrence of old in source with new. It ignores white space and line breaks. If
// source does not contain old, the variables of old may have other names, and new then gets these names too.
func replaceCode(source, old, new string) (string, error) {
	pattern := compileCode(old, nil)
	if !pattern.MatchString(source) {
		var variables []string
		for _, match := range variable.FindAllStringSubmatch(old, -1) {
			variables = append(variables, match[1])
		}
		pattern = compileCode(old, variables)
	}
	matches := pattern.FindAllStringSubmatchIndex(source, -1)
	if len(matches) != 1 {
		return "", fmt.Errorf("%q occurs %d times, want once", old, len(matches))
	}
	match := matches[0]
	new = token.ReplaceAllStringFunc(new, func(word string) string {
		if group := pattern.SubexpIndex(word); group > 0 {
			return source[match[2*group]:match[2*group+1]]
		}
		return word
	})
	return source[:match[0]] + new + source[match[1]:], nil
}

// compileCode returns a pattern that matches code in any layout. Each of the variables becomes a named group that
// matches any name.
func compileCode(code string, variables []string) *regexp.Regexp {
	var parts []string
	for i, word := range token.FindAllString(code, -1) {
		switch {
		case slices.Contains(variables, word):
			parts = append(parts, `\b(?P<`+word+`>\w+)`)
		case i > 0 && (word == ")" || word == "}"):
			parts = append(parts, ",?", regexp.QuoteMeta(word)) // a wrapped list ends with a comma
		default:
			parts = append(parts, regexp.QuoteMeta(word))
		}
	}
	if strings.HasSuffix(code, " ") {
		parts = append(parts, "")
	}
	return regexp.MustCompile(strings.Join(parts, `\s*`))
}

func TestRemovalsIgnoreLayoutAndNamesOfVariables(t *testing.T) {
	for _, c := range []struct{ name, source, old, new, want string }{
		{"same text", "if a.ok(b) {", "a.ok(b)", "true", "if true {"},
		{"aligned field", "Key:    k,", "Key: k,", "Key: nil,", "Key: nil,"},
		{"wrapped call", "x = f(\n\ta,\n\tb,\n)\n", "f(a, b)", "g()", "x = g()\n"},
		{"wrapped condition", "return a ||\n\tb", "a || ", "", "return b"},
		{"renamed receiver", "if q.n > q.max {", "v.n > v.max", "false && v.n > v.max", "if false && q.n > q.max {"},
		{"the same name comes first", "a.ok() && b.ok()", "b.ok()", "true", "a.ok() && true"},
		{"two occurrences", "a.ok() && b.ok()", "c.ok()", "true", ""},
		{"other code", "a.n >= 1", "a.n > 1", "true", ""},
	} {
		if got, err := replaceCode(c.source, c.old, c.new); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %q and error %v, want %q", c.name, got, err, c.want)
		}
	}
}
