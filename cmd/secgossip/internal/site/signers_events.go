package site

import (
	"path"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler"
)

// Protected work can return with another name, program or form. Its event stays, so this file compares the events.

// opensProtectedEvent reports whether spec, which has no signers, is new work for an event that started protected work.
func (c comparison) opensProtectedEvent(spec handler.Spec) bool {
	for _, former := range c.former.handlers {
		if former.Settings.Signers == "" {
			continue
		}
		for _, filter := range former.Filters {
			if runsFor(spec, filter) && !c.wasOpenFor(spec, filter) {
				return true
			}
		}
	}
	return false
}

// wasOpenFor reports whether a next handler already ran without signers for the filter, as a logger may. If its
// commands change while the protected work disappears, it may have taken over that work.
func (c comparison) wasOpenFor(spec handler.Spec, filter handler.Filter) bool {
	if _, isUnchanged := c.findUnchanged(spec); isUnchanged {
		return true
	}
	isStillProtected := slices.ContainsFunc(c.next.handlers, func(other handler.Spec) bool {
		return other.Settings.Signers != "" && runsFor(other, filter)
	})
	return isStillProtected && slices.ContainsFunc(c.former.handlers, func(former handler.Spec) bool {
		return former.Settings.Signers == "" && runsFor(former, filter) && c.titleOf(former) == c.titleOf(spec)
	})
}

// runsFor reports whether spec may run for an event that the filter matches.
func runsFor(spec handler.Spec, filter handler.Filter) bool {
	return slices.ContainsFunc(spec.Filters, func(own handler.Filter) bool {
		isSameKind := own.Kind == "*" || kindOfGrant(own) == kindOfGrant(filter)
		return isSameKind && mayMatchSameName(own.Name, filter.Name)
	})
}

// kindOfGrant treats a value as an event, because one grant allows both.
func kindOfGrant(filter handler.Filter) handler.Kind {
	if filter.Kind == handler.KindValue {
		return handler.KindUser
	}
	return filter.Kind
}

// mayMatchSameName reports whether the names of two filters overlap. It compares two patterns only by their prefixes.
func mayMatchSameName(a, b string) bool {
	wildcardOfA := strings.IndexAny(a, "*?")
	wildcardOfB := strings.IndexAny(b, "*?")
	if length := min(wildcardOfA, wildcardOfB); length >= 0 {
		return a[:length] == b[:length]
	}
	aMatchesB, _ := path.Match(a, b) // the check of the view has refused malformed patterns
	bMatchesA, _ := path.Match(b, a)
	return a == "" || b == "" || aMatchesB || bMatchesA
}
