// Package runnerclient lets the network process of an agent talk to the runner: it sends what
// handlers run for, and asks how they are doing.
package runnerclient

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/outcome"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Runner is the runner as the network process sees it. Only methods that ask for an answer wait for the runner. Event,
// Members and Epoch wait for room if too many messages are on their way.
type Runner struct {
	link     *link.Link
	onAnswer atomic.Pointer[func(handler.Answer)] // gets the answers to queries; nil before OnAnswer
	onDelay  atomic.Pointer[func(string, bool)]   // hears that there is none yet; nil before OnDelay

	onWait func() // see OnWait

	status          status
	providerResults providerResults
	reloads         pendingRequests[*link.ReloadResult]
	reloadSlots     chan struct{} // holds a token for each reload that is under way
	finds           pendingRequests[*link.DiscoverResult]
	requests        pendingRequests[*link.IssuerReply] // to the issuer of a keeper
	invitations     atomic.Pointer[[]link.Invitation]
	filter          atomic.Pointer[link.EventFilter] // nil: not known yet

	// Outcomes are what handlers have done for the latest events.
	Outcomes outcome.Book

	pending pendingEvents
	trust   trustSender
}

// New returns the runner at the other end of a link. Pass what the link receives to Hear.
func New(l *link.Link) *Runner {
	r := &Runner{
		link: l, reloadSlots: make(chan struct{}, link.MaxReloads),
		pending: pendingEvents{keys: make(map[uint64][][16]byte)},
	}
	r.status.slot, r.status.last = make(chan struct{}, 1), &Status{Report: new(link.Report)}
	r.status.slot <- struct{}{}
	return r
}

// OnAnswer sets what is called with the answers of handlers to queries.
func (r *Runner) OnAnswer(take func(handler.Answer)) { r.onAnswer.Store(&take) }

// OnDelay sets what is called when handlers have no answer to a query after half of its time.
func (r *Runner) OnDelay(take func(queryID string, busy bool)) { r.onDelay.Store(&take) }

// OnWait sets what is called when the start of the agent has to wait for something.
func (r *Runner) OnWait(f func()) { r.onWait = f }

// Dropped counts the messages lost because the runner was too slow.
func (r *Runner) Dropped() uint64 { return r.link.Dropped() }

// Members sends a member event, in several messages if it is about very many members.
func (r *Runner) Members(kind string, members []secgossip.Member) error {
	for len(members) > 0 {
		m, tags := &link.Members{Event: kind}, 0
		for len(members) > 0 && len(m.Members) < link.MaxMembers && tags < link.MaxMemberTags {
			member := members[0]
			m.Members = append(m.Members, link.Member{
				Name: member.Name, Addr: member.Endpoint.Addr().AsSlice(), Port: member.Endpoint.Port(), Tags: member.Tags,
				Status: string(member.Status), State: string(member.State),
			})
			for name, value := range member.Tags {
				tags += len(name) + len(value)
			}
			members = members[1:]
		}
		if err := r.link.Deliver(m); err != nil {
			return err
		}
	}
	return nil
}

// Epoch sends an epoch event.
func (r *Runner) Epoch(e secgossip.EpochEvent) error {
	return r.link.Deliver(&link.Epoch{Number: e.Number, Action: string(e.Action), Reason: e.Reason, Keeper: e.Keeper})
}

// wantsEvent reports whether a handler may be for an event of this name.
func (r *Runner) wantsEvent(name string) bool {
	wanted := r.filter.Load()
	return wanted == nil || wanted.All || slices.Contains(wanted.Names, name)
}

// Event sends an event of a client, after what the runner needs to verify it. The runner is not
// woken for one that no handler is for.
func (r *Runner) Event(e secgossip.Event) error {
	if !r.wantsEvent(e.Name) {
		for _, one := range e.Each() {
			r.Acknowledge(one.Key())
		}
		return nil
	}
	if err := r.trust.sendChanges(r.link, time.Now(), revocationCheckInterval); err != nil {
		return err
	}
	signed := &link.SignedEvent{Raw: e.Raw, Origin: e.Origin, Number: r.pending.add(e)}
	if e.Size > 0 {
		signed.Payload = e.Payload
	}
	return r.link.Deliver(signed)
}

// NoteMissed notes that an event expired before a handler could begin. It reports whether a handler was for the event.
func (r *Runner) NoteMissed(e secgossip.Event) bool {
	r.Outcomes.Acknowledge(e.Key())
	if !r.wantsEvent(e.Name) {
		return false
	}
	r.Outcomes.Change(e.ID, func(now *outcome.Outcome) { now.Missed = 1 })
	return true
}

// Query sends a query of a client, after what the runner needs to verify it. One answer
// comes back, to what OnAnswer has set.
func (r *Runner) Query(q secgossip.Query) error {
	if err := r.trust.sendChanges(r.link, time.Now(), revocationCheckInterval); err != nil {
		return err
	}
	return r.link.Offer(&link.Query{Query: rpcauth.QueryID(q.ID).String(), Raw: q.Raw, Deadline: q.Deadline.UnixMilli()})
}

// Tags sends this node's tags, which hold from now on.
func (r *Runner) Tags(tags map[string]string) error { return r.link.Send(&link.Tags{Tags: tags}) }

// ReportWait reports that the agent waits for an address, or no longer does. An error would mean
// that the runner is gone, and then this process is about to end.
func (r *Runner) ReportWait(m *link.WaitNotice) {
	r.onWait()
	_ = r.link.Send(m)
}

// Reload asks for a reload and waits until it is done. The limit is for a runner that is
// stuck; each part of a reload has a shorter one.
func (r *Runner) Reload(ctx context.Context) (*link.ReloadResult, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	select {
	case r.reloadSlots <- struct{}{}:
		defer func() { <-r.reloadSlots }()
	default:
		return nil, errors.New("other reloads are on their way; try again")
	}
	return r.reloads.askRunner(ctx, func(number uint64) error { return r.link.Send(&link.ReloadRequest{RequestID: number}) })
}

// HandleMessage handles a message of the runner.
func (r *Runner) HandleMessage(m link.Message) {
	switch m := m.(type) {
	case *link.Answer:
		if say := r.onAnswer.Load(); say != nil {
			(*say)(handler.Answer{QueryID: m.Query, Output: m.Output, Found: m.Found, Failure: m.Failure})
		}
	case *link.QueryDelay:
		if late := r.onDelay.Load(); late != nil {
			(*late)(m.Query, m.Busy)
		}
	case *link.BegunEvents:
		r.Acknowledge(r.pending.takeBegun(m.Numbers)...)
	case *link.Outcomes:
		for _, one := range m.All {
			r.Outcomes.Change(one.Event, func(now *outcome.Outcome) { *now = one.Now })
		}
	case *link.Handler, *link.Run, *link.Report:
		r.status.addAnswerPart(m)
	case *link.ReloadResult:
		r.reloads.passAnswer(m.RequestID, m)
	case *link.DiscoverResult:
		r.providerResults.set(m)
		r.finds.passAnswer(m.RequestID, m)
	case *link.EventFilter:
		r.filter.Store(m)
	case *link.Invitations:
		r.invitations.Store(&m.All)
	case *link.IssuerReply:
		r.requests.passAnswer(m.RequestID, m)
	}
}
