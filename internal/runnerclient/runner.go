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
	link *link.Link
	say  atomic.Pointer[func(handler.Answer)] // gets the answers to queries; nil before OnAnswer
	late atomic.Pointer[func(string, bool)]   // hears that there is none yet; nil before OnDelay

	waiting func() // see OnWait

	status    status
	found     found
	reloads   questions[*link.Reloaded]
	reloading chan struct{} // holds a token for each reload that is under way
	finds     questions[*link.Discovered]
	requests  questions[*link.Issued] // to the issuer of a keeper
	guests    atomic.Pointer[[]link.Guest]
	wanted    atomic.Pointer[link.Wanted] // nil: not known yet

	// Outcomes are what handlers have done for the latest events.
	Outcomes outcome.Book

	delivered delivered
	evidence  evidence
}

// New returns the runner at the other end of a link. Pass what the link receives to Hear.
func New(l *link.Link) *Runner {
	r := &Runner{
		link: l, reloading: make(chan struct{}, link.MaxReloads),
		delivered: delivered{open: make(map[uint64][][16]byte)},
	}
	r.status.asking, r.status.last = make(chan struct{}, 1), &Status{Report: new(link.Report)}
	r.status.asking <- struct{}{}
	return r
}

// OnAnswer sets what is called with the answers of handlers to queries.
func (r *Runner) OnAnswer(take func(handler.Answer)) { r.say.Store(&take) }

// OnDelay sets what is called when handlers have no answer to a query after half of its time.
func (r *Runner) OnDelay(take func(queryID string, busy bool)) { r.late.Store(&take) }

// OnWait sets what is called when the start of the agent has to wait for something.
func (r *Runner) OnWait(f func()) { r.waiting = f }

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
	wanted := r.wanted.Load()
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
	if err := r.evidence.sendNews(r.link, time.Now(), lookAgain); err != nil {
		return err
	}
	signed := &link.Signed{Raw: e.Raw, Origin: e.Origin, Number: r.delivered.add(e)}
	if e.Size > 0 {
		signed.Payload = e.Payload
	}
	return r.link.Deliver(signed)
}

// Missed notes that an event expired before a handler could begin. It reports whether a handler was for the event.
func (r *Runner) Missed(e secgossip.Event) bool {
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
	if err := r.evidence.sendNews(r.link, time.Now(), lookAgain); err != nil {
		return err
	}
	return r.link.Offer(&link.Query{Query: rpcauth.QueryID(q.ID).String(), Raw: q.Raw, Deadline: q.Deadline.UnixMilli()})
}

// Tags sends this node's tags, which hold from now on.
func (r *Runner) Tags(tags map[string]string) error { return r.link.Send(&link.Tags{Tags: tags}) }

// Waits reports that the agent waits for an address, or no longer does. An error would mean
// that the runner is gone, and then this process is about to end.
func (r *Runner) Waits(m *link.Waiting) {
	r.waiting()
	_ = r.link.Send(m)
}

// Reload asks for a reload and waits until it is done. The limit is for a runner that is
// stuck; each part of a reload has a shorter one.
func (r *Runner) Reload(ctx context.Context) (*link.Reloaded, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	select {
	case r.reloading <- struct{}{}:
		defer func() { <-r.reloading }()
	default:
		return nil, errors.New("other reloads are on their way; try again")
	}
	return r.reloads.askRunner(ctx, func(number uint64) error { return r.link.Send(&link.Reread{Ask: number}) })
}

// Hear handles a message of the runner.
func (r *Runner) Hear(m link.Message) {
	switch m := m.(type) {
	case *link.Answer:
		if say := r.say.Load(); say != nil {
			(*say)(handler.Answer{QueryID: m.Query, Output: m.Output, Found: m.Found, Failure: m.Failure})
		}
	case *link.Delayed:
		if late := r.late.Load(); late != nil {
			(*late)(m.Query, m.Busy)
		}
	case *link.Begun:
		r.Acknowledge(r.delivered.takeBegun(m.Numbers)...)
	case *link.Outcomes:
		for _, one := range m.All {
			r.Outcomes.Change(one.Event, func(now *outcome.Outcome) { *now = one.Now })
		}
	case *link.Handler, *link.Run, *link.Report:
		r.status.addAnswerPart(m)
	case *link.Reloaded:
		r.reloads.passAnswer(m.Ask, m)
	case *link.Discovered:
		r.found.set(m)
		r.finds.passAnswer(m.Ask, m)
	case *link.Wanted:
		r.wanted.Store(m)
	case *link.Guests:
		r.guests.Store(&m.All)
	case *link.Issued:
		r.requests.passAnswer(m.Ask, m)
	}
}
