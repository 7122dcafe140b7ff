//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// Limits that keep a compiled expression below a few megabytes. A list of names that fills a request of serf-proxy is
// within these limits.
const (
	maxUnicodeClasses = 100    // a class such as \pL takes 6 kB
	maxSteps          = 50_000 // characters and operators, with all repetitions written out
)

// ErrExpression is returned if a regular expression in a filter is invalid.
var ErrExpression = errors.New("Failed to compile regex")

// Filter selects members with regular expressions. An empty Name or Status matches all members.
type Filter struct {
	Tags         map[string]string
	Status, Name string
}

// Choose returns the members that match the filter. It keeps only one compiled expression in memory at a time.
func (f Filter) Choose(members []Member) ([]Member, error) {
	chosen := append([]Member{}, members...)
	var problems []error
	keepMatching := func(expression string, field func(Member) string) {
		compiled, err := compileAnchored(expression)
		if err != nil {
			problems = append(problems, fmt.Errorf("%w: %w", ErrExpression, err))
			return
		}
		chosen = slices.DeleteFunc(chosen, func(m Member) bool { return !compiled.MatchString(field(m)) })
	}
	if f.Name != "" {
		keepMatching(f.Name, func(m Member) string { return m.Name })
	}
	if f.Status != "" {
		keepMatching(f.Status, func(m Member) string { return m.Status })
	}
	for tag, expression := range f.Tags {
		keepMatching(expression, func(m Member) string { return m.Tags[tag] }) // a missing tag counts as empty
	}
	if len(problems) > 0 {
		return nil, errors.Join(problems...)
	}
	return chosen, nil
}

// compileAnchored anchors an expression in the same way as Serf, without a group. "a|b" therefore becomes "^a|b$".
func compileAnchored(expression string) (*regexp.Regexp, error) {
	if classes := strings.Count(strings.ToLower(expression), `\p`); classes > maxUnicodeClasses {
		return nil, fmt.Errorf("%d Unicode classes are too many; the limit is %d", classes, maxUnicodeClasses)
	}
	anchored := "^" + expression + "$"
	parsed, err := syntax.Parse(anchored, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if steps := countSteps(parsed); steps > maxSteps {
		return nil, fmt.Errorf("too complex (%d steps; the limit is %d); use smaller repetition counts", steps, maxSteps)
	}
	return pattern.CompileSmall(anchored)
}

// countSteps estimates the number of instructions of an expression. Compiling it just to count them could take 128 MB.
func countSteps(expression *syntax.Regexp) int {
	if expression.Op == syntax.OpLiteral {
		return len(expression.Rune)
	}
	steps := 1
	for _, part := range expression.Sub {
		steps += countSteps(part)
	}
	return steps * max(1, expression.Min, expression.Max)
}
