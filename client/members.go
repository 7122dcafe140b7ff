package client

import (
	"context"
	"errors"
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

// WatchMembers pauses for firstReconnectPause after an error. The pause doubles up to maxReconnectPause.
const (
	firstReconnectPause = 250 * time.Millisecond
	maxReconnectPause   = 5 * time.Second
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
// Two consecutive lists may be equal. It needs the grants members:read and monitor. A healthy member is "suspect" for
// a moment after a lost probe. To keep it in the list, select the status "alive|suspect".
//
// If the agent stops or is unreachable, WatchMembers yields the error. If the loop continues, it reconnects and yields
// the current list. The sequence ends with ctx. It also ends after ErrClosed, a missing grant or an invalid filter.
func (c *Client) WatchMembers(ctx context.Context, filter MemberFilter) iter.Seq2[[]*Member, error] {
	return func(yield func([]*Member, error) bool) {
		for pause := firstReconnectPause; ; pause = min(2*pause, maxReconnectPause) {
			err := c.replaceErrorIfClosed(c.streamMembers(ctx, filter, func(members []*Member) bool {
				pause = firstReconnectPause
				return yield(members, nil)
			}))
			if err == nil || ctx.Err() != nil || !yield(nil, err) || isPermanent(err) {
				return
			}
			if !retry.Sleep(ctx, pause) {
				return
			}
		}
	}
}

// streamMembers passes the members to yield after each member event. It returns nil if yield returns false.
func (c *Client) streamMembers(ctx context.Context, filter MemberFilter, yield func([]*Member) bool) error {
	status, err := rpcauth.WholeMatch("status", filter.Status)
	if err != nil {
		return connect.NewError(connect.CodeInvalidArgument, err.Error())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{Filters: []string{
		"member-join", "member-leave", "member-failed", "member-update", "member-reap", "member-evict",
	}})
	if err != nil {
		return err
	}
	defer stream.Close()
	for {
		// The first message shows that the stream is open, so no change after the first list is lost.
		if _, err := stream.Receive(); err != nil {
			return replaceErrorIfStopped(err, "the agent has stopped")
		}
		var shown []*Member
		for isFirst, hasSuspect := true, true; hasSuspect; isFirst = false {
			all, err := c.Members(ctx, MemberFilter{Name: filter.Name, Tags: filter.Tags})
			if err != nil {
				return err
			}
			hasSuspect = slices.ContainsFunc(all, func(m *Member) bool { return m.GetStatus() == "suspect" })
			members := slices.DeleteFunc(all, func(m *Member) bool { return !status.MatchString(m.GetStatus()) })
			isNew := isFirst || !slices.EqualFunc(members, shown, isSameMember)
			if isNew && !yield(slices.Clone(members)) || hasSuspect && !retry.Sleep(ctx, suspectPollInterval) {
				return nil
			}
			shown = members
		}
	}
}

func isSameMember(a, b *Member) bool {
	return a.GetName() == b.GetName() && a.GetAddr() == b.GetAddr() && a.GetStatus() == b.GetStatus() &&
		maps.Equal(a.GetTags(), b.GetTags())
}

// isPermanent reports whether a call would fail in the same way on a new connection.
func isPermanent(err error) bool {
	code := connect.CodeOf(err)
	return errors.Is(err, ErrClosed) || code == connect.CodePermissionDenied || code == connect.CodeInvalidArgument
}
