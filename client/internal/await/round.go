package await

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/reply"
)

// silenceLimit is the time in which a host must answer a held query, or report that it holds the answer. Otherwise the
// query was lost, or the host is down. A large cluster gets ExtraTime in addition.
const silenceLimit = 3 * time.Second

// hostsPerSecond is the number of hosts that add a second to a deadline. One agent receives and verifies all answers,
// and may be busy.
const hostsPerSecond = 200

// ExtraTime returns the additional time that hosts get for a built-in query, in a cluster of this size.
func ExtraTime(hosts int) time.Duration { return time.Duration(hosts/hostsPerSecond) * time.Second }

// round is one query to a set of hosts whose answers are outstanding.
type round struct {
	Question
	cancel context.CancelFunc
	hosts  map[string]bool // hosts whose answer is outstanding
}

// host holds the state of the queries to one host.
type host struct {
	round     *round // the query that the host must answer; nil if there is none
	isHolding bool   // the host has reported that it holds its answer to round

	wasSilent     bool // the latest query brought no valid answer
	answersAtOnce bool // the host has answered a held query before its handlers ended, as at its limit
}

func (w *wait) host(name string) *host {
	if w.hosts[name] == nil {
		w.hosts[name] = new(host)
	}
	return w.hosts[name]
}

// isDue reports whether a pending host needs a query. An absent host needs none if the agent reports member changes.
func (w *wait) isDue(name string) bool {
	isAbsent := w.canHold && w.liveMembers != nil && !w.liveMembers[name]
	return w.host(name).round == nil && !isAbsent
}

func (w *wait) needsRound(pending []string) bool {
	return !w.hasStarted && len(w.rounds) == 0 || slices.ContainsFunc(pending, w.isDue)
}

// queryDueHosts sends a held query to the due hosts that can hold their answers, and a plain query to the other due
// hosts.
func (w *wait) queryDueHosts(ctx context.Context) {
	held, plain := Question{IsHeld: true}, Question{}
	for _, name := range w.tracker.Pending() {
		switch h := w.host(name); {
		case !w.isDue(name):
		case w.canHold && !h.answersAtOnce && !h.wasSilent:
			held.Nodes = append(held.Nodes, name)
		default:
			plain.Nodes = append(plain.Nodes, name)
		}
	}
	if len(held.Nodes) > 0 {
		w.startRound(ctx, held)
	}
	if len(plain.Nodes) > 0 || !w.hasStarted {
		w.startRound(ctx, plain)
	}
}

// startRound sends a query in the background.
func (w *wait) startRound(ctx context.Context, q Question) {
	roundCtx, cancel := context.WithCancel(ctx)
	r := &round{Question: q, cancel: cancel, hosts: make(map[string]bool)}
	w.rounds[r] = true
	w.assignHosts(r, q.Nodes)
	if !w.canHold {
		r.Nodes = nil // ask all hosts, because the list of targets then shows which members are alive
	}
	post := func(notice func() error) {
		w.runInLoop(roundCtx, func() error {
			if !w.rounds[r] {
				return nil
			}
			return notice()
		})
	}
	w.tasks.Go(func() {
		err := w.agent.Ask(roundCtx, r.Question, func(targets []string) {
			post(func() error { return w.noteStart(ctx, r, targets) })
		}, func(reply reply.Reply) {
			post(func() error { w.noteReply(r, reply); return nil })
		})
		post(func() error { return w.noteEnd(r, err) })
	})
	if q.IsHeld {
		postAfter := func(delay time.Duration, notice func()) {
			w.tasks.Go(func() {
				if retry.Sleep(roundCtx, delay) {
					post(func() error { notice(); return nil })
				}
			})
		}
		// The size of the cluster is unknown when the first round starts.
		postAfter(silenceLimit, func() {
			size := max(len(w.hosts), len(w.liveMembers))
			postAfter(ExtraTime(size), func() { w.releaseSilentHosts(r) })
		})
	}
}

// assignHosts adds the named hosts to r, except hosts that are already in a round.
func (w *wait) assignHosts(r *round, names []string) {
	for _, name := range names {
		if h := w.host(name); h.round == nil {
			h.round, r.hosts[name] = r, true
		}
	}
}

func (w *wait) noteStart(ctx context.Context, r *round, targets []string) error {
	w.hasStarted = true
	if len(r.Nodes) == 0 {
		if err := w.noteLiveMembers(ctx, targets, nil); err != nil {
			return err
		}
		if len(r.hosts) == 0 && w.rounds[r] {
			w.assignHosts(r, w.tracker.Pending())
		}
	}
	return nil
}

func (w *wait) noteReply(r *round, got reply.Reply) {
	isValid := w.tracker.NoteReply(got)
	h := w.host(got.Node)
	if h.round != r {
		return
	}
	switch got.Kind {
	case reply.Running, reply.Busy:
		h.isHolding = true
	default:
		h.wasSilent, h.answersAtOnce = !isValid, h.answersAtOnce || isValid && r.IsHeld
		w.releaseHost(got.Node)
	}
}

func (w *wait) noteEnd(r *round, err error) error {
	if err != nil && r.IsHeld {
		return w.stopHolding(err)
	}
	if err == nil {
		w.releaseSilentHosts(r)
		w.closeRound(r)
	}
	return err
}

// releaseSilentHosts stops waiting for the hosts of r that have not reported a held answer.
func (w *wait) releaseSilentHosts(r *round) {
	for _, name := range slices.Sorted(maps.Keys(r.hosts)) {
		if h := w.host(name); !h.isHolding {
			h.wasSilent = true
			w.releaseHost(name)
		}
	}
}

// stopHolding switches to polling after a held query or the stream of changes has failed. The agent may have
// reached a limit, or the client's token may be too large for the query. It returns only io.EOF, because the
// next poll finds any other lasting error.
func (w *wait) stopHolding(err error) error {
	if errors.Is(err, io.EOF) {
		return err
	}
	if w.canHold {
		w.canHold, w.pollingFrom = false, time.Now()
	}
	for r := range w.rounds {
		if r.IsHeld {
			w.closeRound(r)
		}
	}
	return nil
}

// resetHost discards the query state of a host.
func (w *wait) resetHost(name string) {
	w.releaseHost(name)
	delete(w.hosts, name)
}

// releaseHost ends the query of a host, and closes the round if no other host must answer it.
func (w *wait) releaseHost(name string) {
	h := w.host(name)
	if r := h.round; r != nil {
		h.round, h.isHolding = nil, false
		delete(r.hosts, name)
		if len(r.hosts) == 0 {
			w.closeRound(r)
		}
	}
}

// detachHosts removes all hosts from r, so that they are asked again.
func (w *wait) detachHosts(r *round) {
	for name := range r.hosts {
		h := w.host(name)
		h.round, h.isHolding = nil, false
	}
	clear(r.hosts)
}

func (w *wait) closeRound(r *round) {
	w.detachHosts(r)
	delete(w.rounds, r)
	r.cancel()
}
