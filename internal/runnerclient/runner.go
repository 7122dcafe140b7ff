// Package runnerclient is the network process's client for the runner, the agent process that runs handlers.
//
// The main type, Runner, sends events, queries and trust data over package link. It also requests status,
// reloads, provider runs and the services of a keeper's issuer. The caller reads the link and passes each
// message to Runner.HandleMessage, which matches replies to requests.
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

// Runner is the network process's handle for the runner. Only methods that need a reply wait for the runner.
// Event, Members and Epoch also wait if the send queue is full.
type Runner struct {
	link     *link.Link
	onAnswer atomic.Pointer[func(handler.Answer)] // set by OnAnswer, or nil
	onDelay  atomic.Pointer[func(string, bool)]   // set by OnDelay, or nil

	onWait func() // set by OnWait

	status          status
	providerResults providerResults
	reloads         pendingRequests[*link.ReloadResult]
	reloadSlots     chan struct{} // holds a token for each reload in progress
	discoveries     pendingRequests[*link.DiscoverResult]
	requests        pendingRequests[*link.IssuerReply] // requests to the issuer of a keeper
	invitations     atomic.Pointer[[]link.Invitation]
	filter          atomic.Pointer[link.EventFilter] // nil until the runner has sent its filter

	// Outcomes holds the handler results of the latest events.
	Outcomes outcome.Book

	pendingEvents pendingEvents
	trust         trustSender
}

// New returns a client for the runner at the other end of l. The caller must pass each received message to
// HandleMessage.
func New(l *link.Link) *Runner {
	r := &Runner{
		link: l, reloadSlots: make(chan struct{}, link.MaxReloads),
		pendingEvents: pendingEvents{keys: make(map[uint64][][16]byte)},
	}
	r.status.slot, r.status.lastStatus = make(chan struct{}, 1), &Status{Report: new(link.Report)}
	r.status.slot <- struct{}{}
	return r
}

// OnAnswer sets the callback for the handlers' answers to queries.
func (r *Runner) OnAnswer(take func(handler.Answer)) { r.onAnswer.Store(&take) }

// OnDelay sets the callback for queries that have no answer after half of their time.
func (r *Runner) OnDelay(take func(queryID string, busy bool)) { r.onDelay.Store(&take) }

// OnWait sets the callback that ReportWait calls when the agent's startup has to wait.
func (r *Runner) OnWait(f func()) { r.onWait = f }

// Dropped returns the number of messages that were lost because the runner was too slow.
func (r *Runner) Dropped() uint64 { return r.link.Dropped() }

// Members sends a member event. It splits a large event into several messages.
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

// wantsEvent reports whether a handler may match a user event with this name.
func (r *Runner) wantsEvent(name string) bool {
	wanted := r.filter.Load()
	return wanted == nil || wanted.All || slices.Contains(wanted.Names, name)
}

// Event sends a client's event, preceded by the trust data that the runner needs to verify it. If no handler
// matches, Event acknowledges the event and does not wake the runner.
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
	signed := &link.SignedEvent{Raw: e.Raw, Origin: e.Origin, Number: r.pendingEvents.addEvent(e)}
	if e.Size > 0 {
		signed.Payload = e.Payload
	}
	return r.link.Deliver(signed)
}

// NoteMissed records that an event expired before its handlers could begin. It reports whether a handler may
// have matched the event.
func (r *Runner) NoteMissed(e secgossip.Event) bool {
	r.Outcomes.Acknowledge(e.Key())
	if !r.wantsEvent(e.Name) {
		return false
	}
	r.Outcomes.Change(e.ID, func(now *outcome.Outcome) { now.Missed = 1 })
	return true
}

// Query sends a client's query, preceded by the trust data that the runner needs to verify it. The answer
// arrives at the callback of OnAnswer.
func (r *Runner) Query(q secgossip.Query) error {
	if err := r.trust.sendChanges(r.link, time.Now(), revocationCheckInterval); err != nil {
		return err
	}
	return r.link.Offer(&link.Query{Query: rpcauth.QueryID(q.ID).String(), Raw: q.Raw, Deadline: q.Deadline.UnixMilli()})
}

// Tags sends the new tags of the local node.
func (r *Runner) Tags(tags map[string]string) error { return r.link.Send(&link.Tags{Tags: tags}) }

// ReportWait reports that the agent's startup waits for an address or a certificate, or that the wait is
// over. It ignores a send error, because this process ends anyway if the runner is gone.
func (r *Runner) ReportWait(m *link.WaitNotice) {
	r.onWait()
	_ = r.link.Send(m)
}

// Reload requests a reload and waits for the result. The timeout of 2 minutes only matters if the runner is
// stuck, because each phase of a reload has a shorter timeout.
func (r *Runner) Reload(ctx context.Context) (*link.ReloadResult, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	select {
	case r.reloadSlots <- struct{}{}:
		defer func() { <-r.reloadSlots }()
	default:
		return nil, errors.New("too many reloads are in progress; try again")
	}
	return r.reloads.askRunner(ctx, func(number uint64) error { return r.link.Send(&link.ReloadRequest{RequestID: number}) })
}

// HandleMessage handles a message from the runner.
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
		r.Acknowledge(r.pendingEvents.takeBegun(m.Numbers)...)
	case *link.Outcomes:
		for _, one := range m.All {
			r.Outcomes.Change(one.Event, func(now *outcome.Outcome) { *now = one.Now })
		}
	case *link.Handler, *link.Run, *link.Report:
		r.status.addAnswerPart(m)
	case *link.ReloadResult:
		r.reloads.passAnswer(m.RequestID, m)
	case *link.DiscoverResult:
		r.providerResults.storeResult(m)
		r.discoveries.passAnswer(m.RequestID, m)
	case *link.EventFilter:
		r.filter.Store(m)
	case *link.Invitations:
		r.invitations.Store(&m.All)
	case *link.IssuerReply:
		r.requests.passAnswer(m.RequestID, m)
	}
}
