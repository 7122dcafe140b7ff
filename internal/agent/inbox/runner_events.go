package inbox

import (
	"context"
	"errors"
	"slices"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// SendMembers sends a member event. It splits a large event into several messages.
func (in *Inbox) SendMembers(kind string, members []secgossip.Member) error {
	for len(members) > 0 {
		m, tags := &link.Members{Event: kind}, 0
		for len(members) > 0 && len(m.Members) < link.MaxMembers && tags < link.MaxMemberTags {
			member := members[0]
			m.Members = append(m.Members, link.Member{
				Name: member.Name, Addr: member.Endpoint.Addr().AsSlice(),
				Port: member.Endpoint.Port(), Tags: member.Tags,
				Status: string(member.Status), State: string(member.State),
			})
			for name, value := range member.Tags {
				tags += len(name) + len(value)
			}
			members = members[1:]
		}
		if err := in.link.Send(m); err != nil {
			return err
		}
	}
	return nil
}

// SendEpoch sends an epoch event.
func (in *Inbox) SendEpoch(e secgossip.EpochEvent) error {
	return in.link.Send(&link.Epoch{Number: e.Number, Action: string(e.Action), Reason: e.Reason, Keeper: e.Keeper})
}

// HasHandler reports whether a handler may match a user event with this name.
func (in *Inbox) HasHandler(name string) bool {
	wanted := in.filter.Load()
	return wanted.All || slices.Contains(wanted.Names, name)
}

// SendEvent sends a client's event, preceded by the trust data that the runner needs to verify it. If no handler
// matches, the runner gets only the id, unless a job may have had the event before the restart. isReplaced is true if
// coalescing has replaced e.
func (in *Inbox) SendEvent(e secgossip.Event, isReplaced bool) error {
	if !in.HasHandler(e.Name) && !e.IsFromLog {
		passed := newPassedEvent(e)
		passed.Name = e.Name
		if err := in.link.Send(passed); err != nil {
			return err
		}
		in.acknowledgeEvents(listEventKeys(e)...)
		return nil
	}
	if err := in.runner.SendNewTrust(); err != nil {
		return err
	}
	signed := &link.SignedEvent{
		Raw: e.Raw, Origin: e.Origin, Number: in.pendingEvents.addEvent(e),
		IsFromLog: e.IsFromLog, IsReplaced: isReplaced,
	}
	if e.Size > 0 {
		signed.Payload = e.Payload
	}
	return in.link.Send(signed)
}

// NoteDropped notifies the runner that the node will not deliver an accepted event. Otherwise the event would count as
// running.
func (in *Inbox) NoteDropped(e secgossip.Event) {
	number := in.pendingEvents.addEvent(e)
	dropped := &link.SignedEvent{Raw: e.Raw, Number: number, IsFromLog: e.IsFromLog, IsDropped: true}
	_ = in.link.Send(dropped) // without the link, this process ends
}

// NoteRelayed records an event for other hosts. If the runner is too slow, the event counts as unknown.
func (in *Inbox) NoteRelayed(e secgossip.Event) {
	_ = in.link.Offer(newPassedEvent(e))
}

func newPassedEvent(e secgossip.Event) *link.PassedEvent {
	m := &link.PassedEvent{ID: e.ID, Targets: outcome.Targets{Nodes: e.Nodes}}
	for _, filter := range e.TagFilters {
		m.Targets.Tags = append(m.Targets.Tags, outcome.TagFilter(filter))
	}
	return m
}

// JudgeExpired records that events have expired before their delivery. It reports for each event whether a job has
// missed it.
func (in *Inbox) JudgeExpired(ctx context.Context, events []secgossip.Event) (isMissed []bool, err error) {
	timeout := stateTimeout // other events wait meanwhile
	request := new(link.ExpiredEvents)
	for _, e := range events {
		request.All = append(request.All, link.ExpiredEvent{
			ID: e.ID, Name: e.Name, Client: e.Principal, LTime: e.LTime, ExpiresAt: e.Expires.UnixMilli(),
			IsFromLog: e.IsFromLog, CanCoalesce: e.Coalesce, ClientKey: e.ClientKey,
			Input: outcome.NewInput(e.Payload, e.Digest, e.Size),
		})
		if e.IsFromLog {
			timeout = journalTimeout
		}
	}
	isMissed, err = link.Call(ctx, in.link, timeout, request)
	for _, e := range events {
		in.acceptedEvents.removeEvents(e.Key())
	}
	in.heldOutcomes.Notify()
	if err == nil && len(isMissed) != len(events) {
		return nil, link.ErrInvalid
	}
	return isMissed, err
}

// SendQuery sends a client's query, preceded by the trust data that the runner needs to verify it. It drops the
// query if the runner is too slow.
func (in *Inbox) SendQuery(q secgossip.Query) error {
	if err := in.runner.SendNewTrust(); err != nil {
		return err
	}
	err := in.link.Offer(&link.Query{
		QueryID: rpcauth.QueryID(q.ID).String(), Raw: q.Raw, Deadline: q.Deadline.UnixMilli(),
	})
	if errors.Is(err, link.ErrFull) {
		in.droppedQueries.Add(1)
		return nil
	}
	return err
}
