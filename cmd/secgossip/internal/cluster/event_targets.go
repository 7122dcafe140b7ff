package cluster

import (
	"cmp"
	"regexp"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// eventTargets selects the hosts that an event is for. Nil means that they are unknown.
type eventTargets struct {
	nodes []string // empty means any name
	tags  []tagFilter
}

type tagFilter struct {
	tag   string
	value *regexp.Regexp
}

// compileTargets returns nil if the targets are absent or invalid.
func compileTargets(recorded *secgossipv1.EventTargets) *eventTargets {
	if recorded == nil {
		return nil
	}
	targets := &eventTargets{nodes: recorded.GetNodes()}
	for _, filter := range recorded.GetTags() {
		// In a filter, an empty expression matches only an empty value. For WholeMatch, it matches all values.
		value, err := rpcauth.WholeMatch(filter.GetTag(), cmp.Or(filter.GetExpression(), "()"))
		if err != nil {
			return nil
		}
		targets.tags = append(targets.tags, tagFilter{filter.GetTag(), value})
	}
	return targets
}

// mayInclude reports whether the targets select a host with these tags, or are unknown.
func (t *eventTargets) mayInclude(node string, tags map[string]string) bool {
	if t == nil {
		return true
	}
	hasOtherTags := slices.ContainsFunc(t.tags, func(f tagFilter) bool { return !f.value.MatchString(tags[f.tag]) })
	return !hasOtherTags && (len(t.nodes) == 0 || slices.Contains(t.nodes, node))
}
