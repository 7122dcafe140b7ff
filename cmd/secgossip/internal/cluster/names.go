package cluster

import (
	"context"
	"fmt"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// NamesOf returns the names of the members.
func NamesOf(members []*secgossipv1.Member) []string {
	return lists.Convert(members, (*secgossipv1.Member).GetName)
}

// UnknownMemberText returns a message that no member has this name, with a suggestion if a similar name exists.
func UnknownMemberText(name string, members []*secgossipv1.Member) string {
	text := fmt.Sprintf("there is no host named %.64q", name)
	if nearest := scalar.NearestWord(name, NamesOf(members)); nearest != "" {
		text += fmt.Sprintf("; did you mean %s?", term.SafeText(nearest))
	}
	return text
}

// FetchMembers returns the members, or nil if the call fails.
func FetchMembers(ctx context.Context, s *session.Session) []*secgossipv1.Member {
	answer, _ := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest)) // the getter accepts nil
	return answer.GetMembers()
}
