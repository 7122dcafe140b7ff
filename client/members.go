package client

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// suspectPollInterval is how often WatchMembers lists the members while a member is suspect. No event reports that a
// suspicion has ended.
const suspectPollInterval = time.Second

// Member is a member of the cluster as the agent sees it. Most programs need only these fields:
//
//	Name   string
//	Addr   string            IP address
//	Port   uint32
//	Status string            "alive", "suspect", "leaving", "left", "failed" or "evicted"
//	Tags   map[string]string
type Member = secgossipv1.Member

// MemberFilter selects members. The zero value selects all members, including members that have failed or left. Each
// value is a regular expression that must match the whole text.
type MemberFilter struct {
	Name   string
	Status string            // such as "alive"
	Tags   map[string]string // a member must match all tags
}

// Members returns the members that match the filter, ordered by name. It needs the grant members:read.
func (c *Client) Members(ctx context.Context, filter MemberFilter) ([]*Member, error) {
	listed, err := rpc.CallWithTimeout(ctx, c.timeout(), c.ListMembers,
		&secgossipv1.ListMembersRequest{Name: filter.Name, Status: filter.Status, Tags: filter.Tags})
	return listed.GetMembers(), c.replaceErrorIfClosed(err)
}

// WatchMembers yields the result of Members at once, and again when a member joins, leaves, fails or changes its tags.
// Two consecutive lists may be equal. It needs the grants members:read and monitor.
//
// A healthy member is "suspect" for a moment after a lost probe. If a list is made at that moment, another list follows
// when the suspicion ends. To keep such a member in each list, select the status "alive|suspect".
//
// If the agent stops or is unreachable, WatchMembers yields the error. If the loop continues, it reconnects and yields
// the current list. The sequence ends with ctx. It also ends after ErrClosed, a missing grant or an invalid filter.
func (c *Client) WatchMembers(ctx context.Context, filter MemberFilter) iter.Seq2[[]*Member, error] {
	return func(yield func([]*Member, error) bool) {
		changes := []string{
			"member-join", "member-leave", "member-failed", "member-update", "member-reap", "member-evict",
		}
		yieldError := func(err error) bool { return yield(nil, err) }
		// The first response shows that the stream is open, so no change after the first list is lost.
		c.watch(ctx, changes, yieldError, func(*secgossipv1.StreamEventsResponse) error {
			return c.yieldMembers(ctx, filter, yield)
		})
	}
}

// yieldMembers yields the current members. While a member is suspect, it polls the agent and yields each change.
func (c *Client) yieldMembers(ctx context.Context, filter MemberFilter, yield func([]*Member, error) bool) error {
	var previous []*Member
	for isFirst := true; ; isFirst = false {
		members, hasSuspect, err := c.listWithSuspicion(ctx, filter)
		if err != nil {
			return err
		}
		isNew := isFirst || !slices.EqualFunc(members, previous, isSameMember)
		if isNew && !yield(slices.Clone(members), nil) {
			return errLoopEnded
		}
		if !hasSuspect {
			return nil
		}
		if !retry.Sleep(ctx, suspectPollInterval) {
			return ctx.Err()
		}
		previous = members
	}
}

// listWithSuspicion is like Members. It also reports whether a member with a matching name and tags is suspect.
func (c *Client) listWithSuspicion(ctx context.Context, filter MemberFilter) (_ []*Member, hasSuspect bool, _ error) {
	status, err := rpcauth.WholeMatch("status", filter.Status)
	if err != nil {
		return nil, false, connect.NewError(connect.CodeInvalidArgument, err.Error())
	}
	all, err := c.Members(ctx, MemberFilter{Name: filter.Name, Tags: filter.Tags})
	if err != nil {
		return nil, false, err
	}
	hasSuspect = slices.ContainsFunc(all, func(m *Member) bool { return m.GetStatus() == "suspect" })
	return slices.DeleteFunc(all, func(m *Member) bool { return !status.MatchString(m.GetStatus()) }), hasSuspect, nil
}

func isSameMember(a, b *Member) bool {
	return a.GetName() == b.GetName() && a.GetAddr() == b.GetAddr() && a.GetPort() == b.GetPort() &&
		a.GetStatus() == b.GetStatus() && maps.Equal(a.GetTags(), b.GetTags())
}
