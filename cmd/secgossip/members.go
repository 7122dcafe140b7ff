package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/rpcauth"
)

// memberView is one member in the JSON output of `members`.
type memberView struct {
	Name         string            `json:"name"`
	Addr         string            `json:"addr"`
	Port         uint32            `json:"port"`
	Status       string            `json:"status"`
	State        string            `json:"state,omitempty"` // refinement of Status, such as "away"
	ChangedAt    string            `json:"since,omitempty"` // time of the last change of State
	Tags         map[string]string `json:"tags"`
	Epoch        uint64            `json:"epoch"`
	PrincipalKey string            `json:"principal_key"`
	Path         string            `json:"path,omitempty"`
	Protocol     string            `json:"protocol,omitempty"`
	Release      string            `json:"release,omitempty"`
}

// memberFilter selects members by name, status and tags. Each expression must match the whole value.
type memberFilter struct {
	name, status string
	tags         []string

	nameRE, statusRE *regexp.Regexp
	tagREs           map[string]*regexp.Regexp
	request          *secgossipv1.ListMembersRequest // the same filter for the agent
}

func newMembersCmd(e *env) *cobra.Command {
	var filter memberFilter
	var detailed bool
	var list hostListFlags
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the members of the cluster",
		Example: `  secgossip members --status alive --tag role=web.*
  secgossip members --tag role=web --line {host}:8080`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmp.Or(filter.compileFilter(), list.checkListFlags()); err != nil {
				return err
			}
			for _, text := range filter.tags {
				if _, expression, _ := scalar.ParsePair(text); expression == "" {
					e.warn(fmt.Sprintf("--tag %.64q has an empty expression, which matches each value of the tag",
						text))
				}
			}
			return e.callAgentOrSnapshot(cmd.Context(), func(ctx context.Context, s *session) error {
				answer, err := s.ListMembers(ctx, filter.request)
				if err != nil {
					return err
				}
				chosen := slices.DeleteFunc(answer.GetMembers(), func(m *secgossipv1.Member) bool {
					return !filter.matchesMember(m)
				})
				if len(chosen) == 0 && (filter.name != "" || len(filter.tags) > 0) {
					if all, err := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest)); err == nil {
						e.warnOfFilter(&filter, all.GetMembers())
					}
				}
				if list.line != "" {
					return e.printList(list, viewsOf(chosen))
				}
				return e.printResult(map[string]any{"members": recordsOf(chosen, viewOfMember, lastMemberField)},
					func(w io.Writer) {
						writeTableWithin(w, memberRows(viewsOf(chosen), detailed), e.outputWidth())
					})
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&filter.name, "name", "",
		"list only members whose whole name matches `EXPRESSION` (RE2, at most 256 bytes)")
	flags.StringVar(&filter.status, "status", "",
		"list only members whose status matches `EXPRESSION`: "+strings.Join(statuses, ", "))
	flags.StringArrayVar(&filter.tags, "tag", nil, "list only members whose tag matches `NAME=EXPRESSION`; repeatable")
	list.addFlags(flags)
	flags.BoolVar(&detailed, "detailed", false, "also show the epoch, key, path and versions")
	return cmd
}

func (f *memberFilter) compileFilter() error {
	var err error
	if f.nameRE, err = wholeMatch("--name", f.name); err != nil {
		return err
	}
	if f.statusRE, err = wholeMatch("--status", f.status); err != nil {
		return err
	}
	if err = checkStatuses(f.status); err != nil {
		return err
	}
	f.tagREs = make(map[string]*regexp.Regexp)
	f.request = &secgossipv1.ListMembersRequest{Name: f.name, Status: f.status, Tags: make(map[string]string)}
	for _, text := range f.tags {
		name, expression, err := scalar.ParsePair(text)
		if err != nil {
			return fmt.Errorf("%w: --tag %w", errUsage, err)
		}
		if _, twice := f.tagREs[name]; twice {
			return fmt.Errorf("%w: --tag %q is given twice", errUsage, name)
		}
		if f.tagREs[name], err = wholeMatch("--tag "+name, expression); err != nil {
			return err
		}
		f.request.Tags[name] = expression
	}
	return nil
}

// wholeMatch compiles an expression in the same way as the agent. It returns a usage error if the expression
// is invalid.
func wholeMatch(label, expression string) (*regexp.Regexp, error) {
	compiled, err := rpcauth.WholeMatch(label, expression)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	return compiled, nil
}

func viewsOf(members []*secgossipv1.Member) []memberView {
	return convertAll(members, viewOfMember)
}

func (v memberView) address() string {
	return net.JoinHostPort(safeText(v.Addr), strconv.Itoa(int(v.Port)))
}

// isGone reports whether a member has left or was evicted.
func (v memberView) isGone() bool { return v.Status == "left" || v.Status == "evicted" }

// isExpected reports whether a member still belongs to the cluster, even if it has failed or is restarting.
func (v memberView) isExpected() bool { return !v.isGone() || v.Status == "left" && v.State == "away" }

func viewOfMember(m *secgossipv1.Member) memberView {
	return memberView{
		Name: m.GetName(), Addr: m.GetAddr(), Port: m.GetPort(), Status: m.GetStatus(),
		Tags: orEmpty(m.GetTags()), Epoch: m.GetEpoch(), PrincipalKey: m.GetPrincipalKey(),
		Path: m.GetPath(), Protocol: m.GetProtocol(), Release: m.GetRelease(),
		State: m.GetState(), ChangedAt: sinceText(m),
	}
}

// sinceText returns the time of a member's last state change, or "" if the agent does not report it.
func sinceText(m *secgossipv1.Member) string {
	if m.GetSince() == nil {
		return ""
	}
	return m.GetSince().AsTime().UTC().Format(time.RFC3339)
}

// statusText returns a member's status, plus its state if that adds information: "left (expected back)".
func statusText(v memberView) string {
	switch v.State {
	case "away":
		if v.Status == "failed" {
			return safeText(v.Status) + " (did not come back from a restart)"
		}
		return safeText(v.Status) + " (expected back)"
	case "vanished":
		return safeText(v.Status) + " (vanished)"
	case "unseen":
		return safeText(v.Status) + " (not seen since this agent started)"
	}
	return safeText(v.Status)
}

func (f *memberFilter) matchesMember(m *secgossipv1.Member) bool {
	if !f.nameRE.MatchString(m.GetName()) || !f.statusRE.MatchString(m.GetStatus()) {
		return false
	}
	for name, expression := range f.tagREs {
		value, ok := m.GetTags()[name]
		if !ok || !expression.MatchString(value) {
			return false
		}
	}
	return true
}

// statuses lists every possible status of a member.
var statuses = []string{"alive", "suspect", "failed", "leaving", "left", "evicted"}

// isLive reports whether a member with this status still takes part in gossip.
func isLive(status string) bool {
	return status == "alive" || status == "suspect" || status == "leaving"
}

func orEmpty(tags map[string]string) map[string]string {
	if tags == nil {
		return map[string]string{}
	}
	return tags
}

func memberRows(views []memberView, detailed bool) [][]string {
	var rows [][]string
	for _, v := range views {
		row := []string{
			safeText(v.Name),
			v.address(),
			statusText(v),
			safeText(tagText(v.Tags)),
		}
		if detailed {
			row = append(row, fmt.Sprintf("Epoch: %d", v.Epoch), "Key: "+safeText(v.PrincipalKey), pathText(v.Path))
			if v.Protocol != "" {
				row = append(row, "Protocol: "+safeText(v.Protocol))
			}
			if v.Release != "" {
				row = append(row, "Release: "+safeText(v.Release))
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// pathText describes the route of packets to a member. It returns "" if there is no route.
func pathText(path string) string {
	switch path {
	case "":
		return ""
	case "stream":
		return "Path: stream (udp is blocked)"
	case "forwarded":
		return "Path: forwarded (by way of other members)"
	}
	return "Path: " + safeText(path)
}

// tagText formats tags as "k=v,k=v", sorted by name.
func tagText(tags map[string]string) string {
	pairs := convertAll(slices.Sorted(maps.Keys(tags)), func(name string) string { return name + "=" + tags[name] })
	return strings.Join(pairs, ",")
}

// fetchMembers returns the members, or nil if the call fails.
func (s *session) fetchMembers(ctx context.Context) []*secgossipv1.Member {
	answer, _ := s.ListMembers(ctx, new(secgossipv1.ListMembersRequest)) // the getter accepts nil
	return answer.GetMembers()
}
