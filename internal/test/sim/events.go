//go:build linux

package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// event holds the facts about a fired event.
type event struct {
	*task
	name   string // work, again or ship
	filter filter
	client *client
	origin *host

	firedAt    time.Time // before the command began
	acceptedAt time.Time // after the command has ended with an id; zero without an id
	id         string
	isRefused  bool     // the command has reported that the event was not sent
	confirmed  []string // hosts that have the event, according to the command
	results    map[*host]finalState
}

// Values of the flag --wait.
const (
	waitNone     = ""
	waitReceived = "--wait=5s"
	waitDone     = "--wait=done:15s"
)

func (s *step) newEvent(name string, f filter) *event {
	e := &event{task: s.newTask(pick(s, 0, 0, 0, 0, s.IntN(1000), 5000)), name: name, filter: f}
	e.results, e.task.event = make(map[*host]finalState), e
	return e
}

func (s *step) fireRandomEvent() {
	e := s.newEvent(pick(s, "work", "work", "work", "again", "ship"), s.pickFilter())
	c, at := s.pickClient(), s.pickAgent()
	s.fireEvent(c, at, e, pick(s, waitNone, waitNone, waitNone, waitReceived, waitDone, waitDone))
}

// fireBurst fires events like a script, so that runs wait in queues.
func (s *step) fireBurst() {
	c, at, slowHost := s.pickClient(), s.pickAgent(), s.pickHost()
	pause := pick(s, 0, 600*time.Millisecond)
	for i := range 3 + s.IntN(6) {
		e := s.newEvent("work", filter{})
		if e.slowHost = nil; i == 0 {
			e.slowHost = slowHost
		}
		s.fireEvent(c, at, e, waitNone)
		time.Sleep(pause)
	}
}

// fireEvent fires an event, and checks the report of the command.
func (s *step) fireEvent(c *client, at *host, e *event, wait string) result {
	e.client, e.origin, e.firedAt = c, at, time.Now()
	s.events = append(s.events, e)
	args := append([]string{"event", "--ttl=1h", fmt.Sprint("--coalesce=", e.name == "ship")}, e.filter.flags()...)
	if wait != waitNone {
		args = append(args, wait)
	}
	r := s.callAgent(c, at, append(args, e.name, e.payload)...)
	var report struct {
		ID                 string `json:"event_id"`
		Confirmed, Missing []string
		Hosts              []hostState
	}
	if !r.decodeJSON(&report) {
		e.isRefused = r.code == exitFailed && !strings.Contains(r.stderr, "may have been")
		return r
	}
	e.id, e.acceptedAt, e.confirmed = report.ID, time.Now(), report.Confirmed
	hasFailedHosts := r.code == exitFailed && report.Hosts != nil
	if wait == waitNone || r.code != 0 && r.code != exitSilent && !hasFailedHosts { // the wait has broken off
		return r
	}
	s.checkTargets("event --wait", at, e.filter, r, report.Confirmed, report.Missing)
	s.checkReachable("event --wait", at, r, report.Confirmed)
	switch {
	case wait == waitDone:
		s.checkDone(e, report.Hosts, r)
	case len(report.Confirmed)+len(report.Missing) > 0:
		s.checkExitCode("event --wait", r, silentIf(len(report.Missing)))
	case r.code == 0:
		s.failf("success needs a selected host", "event --wait %q: %v", e.filter.flags(), r)
	}
	return r
}

// hostState is an entry in the output of `event --wait=done`, `set --wait` and `get`.
type hostState struct{ Node, State string }

// checkDone checks the result of each host, and the exit code, of `event --wait=done`.
func (w *world) checkDone(e *event, states []hostState, r result) {
	var names []string
	count := make(map[string]int)
	for _, s := range states {
		names = append(names, s.Node)
		count[s.State]++
		if h := w.findHost(s.Node); h != nil && h.isMember() {
			w.checkResult("event --wait=done", e, h, s.State, e.isFor(h), r)
		}
	}
	w.checkTargets("event --wait=done", e.origin, e.filter, r, names)
	want := silentIf(len(names) - count[stateDone] - count[stateNoHandler])
	if count[stateFailed]+count[stateNotRun] > 0 || count[stateNoHandler] == len(names) {
		want = exitFailed
	}
	w.checkExitCode("event --wait=done", r, want)
}

// isFor reports whether the filter of the event has selected a host all the time since the event was fired.
func (e *event) isFor(h *host) bool {
	always, _ := e.filter.matchHost(h, e.firedAt)
	margin := 2 * time.Second // an agent ignores events from before its first start or a restore, by its clock
	if h.world.hadTrouble(skewedClock, h.createdAt) {
		margin += 2 * maxSkew
	}
	return always && h.createdAt.Add(margin).Before(e.firedAt) && !h.hadTrouble(wiped, e.firedAt.Add(-margin))
}

// checkTaskRun checks the start of a run for an event or a query.
func (h *host) checkTaskRun(t *task, r *run, input string) {
	w, e := h.world, t.event
	if input != t.payload {
		w.failf("payloads arrive unchanged", "%s runs %s with %.40q, want %.40q", h.name, r.program, input, t.payload)
	}
	earlier := h.runsSinceWipe(r.runKey)
	if len(earlier) > 0 && (r.program != "again" || !h.hadTrouble(down, earlier[len(earlier)-1].startedAt)) {
		w.failf("events run at most once", "%s runs %s for %d again", h.name, r.program, t.number)
	}
	if e == nil {
		return
	}
	if _, ever := e.filter.matchHost(h, e.firedAt); !ever {
		w.failf("events run only on selected hosts", "%s runs %d, whose filter is %q",
			h.name, t.number, e.filter.flags())
	}
	if h.eviction.isConfirmedByAll(e.firedAt) && e.origin != h { // a client may not know of the eviction
		w.failf("evicted hosts get no events", "%s runs %d", h.name, t.number)
	}
	if len(earlier) == 0 {
		h.checkOrder(e, r)
	}
}

// checkOrder checks that no later event from the same origin has run before. If an event was held up, it may run late
// with a mark. A coalescing event never runs late.
func (h *host) checkOrder(e *event, r *run) {
	w := h.world
	i := slices.IndexFunc(h.started, func(other *run) bool {
		if other.program != r.program || h.hadTrouble(wiped, other.startedAt) {
			return false
		}
		later := w.tasks[other.input].event
		return later.origin == e.origin && !e.acceptedAt.IsZero() && e.acceptedAt.Before(later.firedAt)
	})
	if i < 0 || e.origin.hadTrouble(wiped, e.firedAt) || w.hadTrouble(wrongClock, e.firedAt) {
		return
	}
	description := fmt.Sprintf("%s runs %s for %d after %d, both through %s",
		h.name, r.program, e.number, h.started[i].input, e.origin.name)
	wasHeldUp := w.traits.isRough() || w.hadTrouble(paused|isolated|impaired|fullDisk|slowDisk, e.firedAt) ||
		len(e.payload) > maxInlinePayload && w.hadTrouble(down, e.firedAt)
	if !wasHeldUp || e.name == "ship" {
		w.failf("events run in order", "%s", description)
	} else if h.started[i].ltime-r.ltime > 1000 { // events of the same second may get no mark
		kernel.Outside(func() { w.users.Go(func() { h.checkLateNote(e, r, description) }) })
	}
}

// maxInlinePayload is the size of the largest payload that travels with its event.
const maxInlinePayload = 512

// checkLateNote checks that `handlers runs` marks a late run after its end.
func (h *host) checkLateNote(e *event, r *run, description string) {
	time.Sleep(slowRun + time.Second)
	shown := h.runCommand("", "handlers", "runs", "--event", e.id)
	isListed := r.state != stateRunning && !h.hadTrouble(down|paused|slowDisk, e.firedAt)
	if isListed && !strings.Contains(shown.stdout, "out of order") {
		h.world.failf("late runs are marked", "%s: %v", description, shown)
	}
}

// isRough reports whether the network can delay an event for seconds even without a fault.
func (t traits) isRough() bool {
	return t.hasNAT || t.lossRate > 0 || t.roundTrip > 100*time.Millisecond
}
