package rpcauth

import (
	"regexp"
	"slices"
	"sync"
	"weak"
)

// tagMatcher selects tags by the filters of a verified request. A nil tagMatcher matches any tags.
//
// Threat C10: the compiled filters of one request can take 2 MB, and thousands of requests can wait on a node. So
// a tagMatcher keeps only their text. The compiled form lasts until the next garbage collection, which is enough for a
// loop over all members.
type tagMatcher struct {
	filters []TagFilter

	mu       sync.Mutex
	compiled weak.Pointer[[]*regexp.Regexp] // in the order of filters
}

// compileTagFilters returns a matcher for filters, or an error if an expression is invalid.
func compileTagFilters(filters []TagFilter) (*tagMatcher, error) {
	if len(filters) == 0 {
		return nil, nil
	}
	m := &tagMatcher{filters: slices.Clone(filters)}
	if _, err := m.compileExpressions(); err != nil {
		return nil, err
	}
	return m, nil
}

// compileExpressions returns the compiled expressions. It compiles them only if they are not in memory.
func (m *tagMatcher) compileExpressions() ([]*regexp.Regexp, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if cached := m.compiled.Value(); cached != nil {
		return *cached, nil
	}
	var expressions []*regexp.Regexp
	for _, f := range m.filters {
		expression, err := f.compile()
		if err != nil {
			return nil, err
		}
		expressions = append(expressions, expression)
	}
	m.compiled = weak.Make(&expressions)
	return expressions, nil
}

// match reports whether tags match all filters.
func (m *tagMatcher) match(tags map[string]string) bool {
	if m == nil {
		return true
	}
	expressions, err := m.compileExpressions()
	if err != nil {
		return false // cannot happen, because compileTagFilters has compiled the same text
	}
	for i, f := range m.filters {
		if !expressions[i].MatchString(tags[f.Tag]) {
			return false
		}
	}
	return true
}
