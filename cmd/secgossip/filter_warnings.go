package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/rpcauth"
)

// warnOfUnmatched warns about each name and tag filter that matches no member, because a typo would otherwise
// go unnoticed.
func (e *env) warnOfUnmatched(members []*secgossipv1.Member, names []string, tags map[string]*regexp.Regexp) {
	for _, name := range names {
		if !slices.Contains(namesOf(members), name) {
			e.warn(unknownMemberText(name, members))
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
			e.warn(fmt.Sprintf("no member has a tag %.64q; do you mean %s?", tag, term.SafeText(nearest)))
		case len(values) == 0:
			e.warn(fmt.Sprintf("no member has a tag %.64q", tag))
		case !slices.ContainsFunc(values, expression.MatchString):
			e.warn(fmt.Sprintf("no member has a tag %.64q that matches", tag))
		}
	}
}

func namesOf(members []*secgossipv1.Member) []string {
	return lists.Convert(members, (*secgossipv1.Member).GetName)
}

// unknownMemberText returns a message that no member has this name, with a suggestion if a similar name exists.
func unknownMemberText(name string, members []*secgossipv1.Member) string {
	text := fmt.Sprintf("no member is called %.64q", name)
	if nearest := scalar.NearestWord(name, namesOf(members)); nearest != "" {
		text += fmt.Sprintf("; do you mean %s?", term.SafeText(nearest))
	}
	return text
}

// warnOfFilter explains why a filter selected no member.
func (e *env) warnOfFilter(f *memberFilter, members []*secgossipv1.Member) {
	if !slices.ContainsFunc(members, func(m *secgossipv1.Member) bool { return f.nameRE.MatchString(m.GetName()) }) {
		e.warn(fmt.Sprintf("no member has a name that matches %.64q", f.name))
	}
	e.warnOfUnmatched(members, nil, f.tagREs)
}

// warnOfNoTarget warns of the filters of an event or a query that match no member, if the client may list the members.
func warnOfNoTarget(ctx context.Context, s *session.Session, e *env, nodes []string, tags []rpcauth.TagFilter) {
	if len(nodes)+len(tags) == 0 || !s.IsGranted(rpcauth.MembersRead) {
		return
	}
	answer, err := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest))
	if err != nil {
		return // the event or query was sent anyway
	}
	expressions := make(map[string]*regexp.Regexp)
	for _, filter := range tags {
		if compiled, err := rpcauth.WholeMatch("--tag", filter.Expr); err == nil {
			expressions[filter.Tag] = compiled
		}
	}
	e.warnOfUnmatched(answer.GetMembers(), nodes, expressions)
}

// warnOfMissingTags warns about tags to delete that the node does not have, if the client may read the tags.
func (e *env) warnOfMissingTags(ctx context.Context, s *session.Session, names []string) {
	if len(names) == 0 || !s.IsGranted(rpcauth.MembersRead) {
		return
	}
	info, err := s.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
	if err != nil {
		return // the following UpdateTags call reports the error
	}
	tags := info.GetSections()["tags"].GetValues()
	for _, name := range names {
		if _, has := tags[name]; !has {
			e.warn(fmt.Sprintf("this node has no tag %.64q", name))
		}
	}
}

// checkStatuses returns a usage error if an alternative of the expression matches no member status.
func checkStatuses(expression string) error {
	parts := []string{expression}
	if !strings.ContainsAny(expression, `()[]\`) {
		parts = strings.Split(expression, "|")
	}
	for _, part := range parts {
		compiled, err := wholeMatch("--status", part)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(cluster.Statuses, compiled.MatchString) {
			return fmt.Errorf("%w: --status %.64q: matches no status; use %s",
				session.ErrUsage, part, strings.Join(cluster.Statuses, ", "))
		}
	}
	return nil
}
