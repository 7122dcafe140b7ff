// Package await lets a client wait for the handlers of many hosts without polling.
//
// The client sends a held query, the built-in query rpcauth.WaitQuery. Each host holds (delays) its answer until its
// handlers have ended. The client asks again only if a host was silent, has restarted, or cannot hold its answer
// ([Wait]). Section 5.6 of docs/internals/delivery.md is the specification.
package await

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/reply"
)

const (
	// pollInterval is the pause before hosts are asked again.
	pollInterval = 200 * time.Millisecond

	// minUnheldPause and maxUnheldPause replace pollInterval in a wait that cannot hold its queries. The agent is then
	// probably crowded with waits, which must leave room for new events.
	minUnheldPause, maxUnheldPause = 2 * time.Second, 30 * time.Second

	// followDelay is the delay before Wait subscribes to member changes, so that a short wait needs no stream. Hosts
	// report a held answer after twice this time, so the stream is open before any report.
	followDelay = 100 * time.Millisecond
)

// Question describes one query of a wait.
type Question struct {
	Nodes  []string // hosts that must answer; empty means all hosts. Other hosts may answer, too.
	IsHeld bool     // the hosts answer when their handlers have ended
}

// Change lists the members whose state has changed. It is empty if only the awaited value may have changed.
type Change struct {
	Started []string // members that have joined, returned or restarted
	Absent  []string // members that are no longer alive
	Gone    []string // members that were evicted or have left for good
}

// Agent is the connection of a client to its agent. Its methods are called concurrently.
type Agent interface {
	// Ask sends a query, and returns when the query has ended. It passes the live targets to onStart, and then each
	// verified reply to onReply. The error io.EOF ends the wait.
	Ask(ctx context.Context, q Question, onStart func(targets []string), onReply func(reply.Reply)) error

	// FollowChanges calls onChange until ctx ends. The first call lists all live members as started.
	FollowChanges(ctx context.Context, onChange func(Change)) error
}

// Tracker holds the results of a wait. Wait calls its methods on the calling goroutine. An error ends the wait.
type Tracker interface {
	// Pending returns the hosts that have no final result.
	Pending() []string

	// NoteReply records an answer, or the kind reply.Busy or reply.Running. It reports whether the reply is valid.
	NoteReply(reply.Reply) bool

	// NoteChange records a change of the members, or the targets of a query to all hosts.
	NoteChange(context.Context, Change) error
}

// wait holds the state of one call of Wait. Other goroutines change the state only by sending functions to notices.
type wait struct {
	agent   Agent
	tracker Tracker
	notices chan func() error // functions to run on the calling goroutine
	tasks   sync.WaitGroup

	hosts       map[string]*host
	liveMembers map[string]bool // nil until the agent has listed them
	rounds      map[*round]bool // open queries
	hasStarted  bool            // the agent has accepted a query
	canHold     bool
	pollingFrom time.Time // when canHold became false
}

// Wait asks the hosts until the tracker has no pending host, or until the limit ends. The tracker may renew the limit.
// The first query goes to all hosts if the tracker starts without pending hosts.
func Wait(ctx context.Context, agent Agent, tracker Tracker, limit *Limit) error {
	ctx, cancel := context.WithCancel(ctx)
	w := newWait(agent, tracker)
	defer w.tasks.Wait()
	defer cancel()
	w.startRound(ctx, Question{Nodes: tracker.Pending(), IsHeld: true})
	var nextRound <-chan time.Time
	follow, end := time.After(followDelay), time.After(limit.Left())
	for pending := tracker.Pending(); len(pending) > 0 || !w.hasStarted; pending = tracker.Pending() {
		if nextRound == nil && w.needsRound(pending) {
			nextRound = time.After(w.choosePause())
		}
		var due <-chan time.Time
		if w.hasStarted && w.canHold {
			due = follow
		}
		var err error
		select {
		case notice := <-w.notices:
			err = notice()
		case <-nextRound:
			nextRound = nil
			w.queryDueHosts(ctx)
		case <-due:
			w.followChanges(ctx)
		case <-end:
			if limit.Left() <= 0 {
				return nil
			}
			end = time.After(limit.Left())
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// choosePause returns the pause before the next round. It grows with the time for which the wait has polled.
func (w *wait) choosePause() time.Duration {
	if w.canHold {
		return pollInterval
	}
	return min(max(time.Since(w.pollingFrom), minUnheldPause), maxUnheldPause)
}

// Poll asks the pending hosts once for their present state.
func Poll(ctx context.Context, agent Agent, tracker Tracker) error {
	if len(tracker.Pending()) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	w := newWait(agent, tracker)
	defer w.tasks.Wait()
	defer cancel()
	w.startRound(ctx, Question{Nodes: tracker.Pending()})
	for len(w.rounds) > 0 {
		select {
		case notice := <-w.notices:
			if err := notice(); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func newWait(agent Agent, tracker Tracker) *wait {
	return &wait{
		agent: agent, tracker: tracker, notices: make(chan func() error), canHold: true,
		hosts: make(map[string]*host), rounds: make(map[*round]bool),
	}
}

// runInLoop passes notice to the goroutine that called Wait or Poll, unless ctx ends first.
func (w *wait) runInLoop(ctx context.Context, notice func() error) {
	select {
	case w.notices <- notice:
	case <-ctx.Done():
	}
}

// followChanges passes the changes of members to noteChange. If the stream fails, the wait continues by polling.
func (w *wait) followChanges(ctx context.Context) {
	w.tasks.Go(func() {
		isFirst := true
		err := w.agent.FollowChanges(ctx, func(c Change) {
			notice := func() error { return w.noteChange(ctx, c) }
			if isFirst {
				isFirst, notice = false, func() error { return w.noteLiveMembers(ctx, c.Started, c.Gone) }
			}
			w.runInLoop(ctx, notice)
		})
		w.runInLoop(ctx, func() error { return w.stopHolding(err) })
	})
}

// noteLiveMembers compares a complete list of the live members with the previous list. The first list is
// compared with the pending hosts, because a host may have failed since it received an event.
func (w *wait) noteLiveMembers(ctx context.Context, names, gone []string) error {
	c := Change{Gone: gone}
	live := make(map[string]bool, len(names))
	for _, name := range names {
		live[name] = true
		if !w.liveMembers[name] {
			c.Started = append(c.Started, name)
		}
	}
	for name := range w.liveMembers {
		if !live[name] {
			c.Absent = append(c.Absent, name)
		}
	}
	if w.liveMembers == nil {
		w.liveMembers = live
		c.Absent = slices.DeleteFunc(w.tracker.Pending(), func(name string) bool { return live[name] })
		return w.tracker.NoteChange(ctx, c)
	}
	return w.noteChange(ctx, c)
}

// noteChange resets the query state of changed members, because a host loses its held answers when it restarts.
func (w *wait) noteChange(ctx context.Context, c Change) error {
	for _, name := range c.Started {
		w.liveMembers[name] = true
		w.resetHost(name)
	}
	for _, name := range c.Absent {
		delete(w.liveMembers, name)
		w.resetHost(name)
	}
	return w.tracker.NoteChange(ctx, c)
}
