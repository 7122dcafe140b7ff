package eventcmd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/rpcauth"
)

// WarnOfUnmatched warns about each name and tag filter that matches no member, because a typo would otherwise
// go unnoticed.
func WarnOfUnmatched(e *cli.Env, members []*secgossipv1.Member, names []string, tags map[string]*regexp.Regexp) {
	for _, name := range names {
		if !slices.Contains(cluster.NamesOf(members), name) {
			e.Warn(cluster.UnknownMemberText(name, members))
		}
	}
	for tag, expression := range tags {
		var values, known []string
		for _, m := range members {
			for name, content := range m.GetTags() {
				known = append(known, name)
				if name == tag {
					values = append(values, content)
				}
			}
		}
		switch nearest := scalar.NearestWord(tag, known); {
		case len(values) == 0 && nearest != "":
			e.Warn(fmt.Sprintf("no host has the tag %.64q; did you mean %s?", tag, term.SafeText(nearest)))
		case len(values) == 0:
			e.Warn(fmt.Sprintf("no host has the tag %.64q", tag))
		case !slices.ContainsFunc(values, expression.MatchString):
			e.Warn(fmt.Sprintf("no host has a matching value for the tag %.64q", tag))
		}
	}
}

// warnOfNoTarget warns of the filters of an event or a query that match no member, if the client may list the members.
// It reports whether all names in nodes are unknown, because the agent lists an unknown name like a host that is down.
func warnOfNoTarget(
	ctx context.Context, s *session.Session, e *cli.Env, nodes []string, tags []rpcauth.TagFilter,
) (hasOnlyUnknownNames bool) {
	return prepareNoTargetWarning(ctx, s, e, nodes, tags)()
}

// prepareNoTargetWarning returns a function that works like warnOfNoTarget. It fetches the members in the background,
// which saves a round trip. Closing the session ends that call.
func prepareNoTargetWarning(
	ctx context.Context, s *session.Session, e *cli.Env, nodes []string, tags []rpcauth.TagFilter,
) (warn func() (hasOnlyUnknownNames bool)) {
	if len(nodes)+len(tags) == 0 || !s.IsGranted(rpcauth.MembersRead) {
		return func() bool { return false }
	}
	var answer *secgossipv1.ListMembersResponse
	var err error
	var fetch sync.WaitGroup
	fetch.Go(func() { answer, err = s.ListMembers(ctx, new(secgossipv1.ListMembersRequest)) })
	return func() bool {
		fetch.Wait()
		if err != nil {
			return false // the event or query was sent anyway
		}
		return warnOfFilters(e, answer.GetMembers(), nodes, tags)
	}
}

// warnOfFilters implements warnOfNoTarget for a list of the members.
func warnOfFilters(
	e *cli.Env, members []*secgossipv1.Member, nodes []string, tags []rpcauth.TagFilter,
) (hasOnlyUnknownNames bool) {
	expressions := make(map[string]*regexp.Regexp)
	for _, filter := range tags {
		if compiled, err := rpcauth.WholeMatch("--tag", filter.Expr); err == nil {
			expressions[filter.Tag] = compiled
		}
	}
	WarnOfUnmatched(e, members, nodes, expressions)
	isNamed := func(m *secgossipv1.Member) bool { return slices.Contains(nodes, m.GetName()) }
	return len(nodes) > 0 && !slices.ContainsFunc(members, isNamed)
}
