package crashes

import (
	"flag"
	"os"
	"os/signal"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
)

var (
	seed      = flag.Uint64("seed", 21, "seed of the random steps")
	stepCount = flag.Int("steps", 28, "number of random steps")
	duration  = flag.Duration("duration", 0, "take random steps for this time, and ignore -steps")
	binary    = flag.String("binary", "", "path of the program for the random steps; default: build it")
)

// TestCommandsReportWhatHappened takes random steps on three agents, and compares the output of commands with the facts.
// The facts are the steps themselves and the lines that handlers write.
//
// Functions named check... verify claims that must hold at any speed of the machine. Functions named verify... return an
// error while the agents have not converged, and the step "settle" waits for them.
//
// The seed determines the steps, but not their timing. Without root, no disk is full and no network is cut.
func TestCommandsReportWhatHappened(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many processes")
	}
	tested := &program
	if *binary != "" {
		tested = &lab.Binary{File: *binary}
	}
	w := newWorld(t, tested, *seed)
	begun := time.Now()
	defer func() {
		t.Logf("seed %d: %d steps in %s, %d reports compared, %d kinds of false reports",
			*seed, w.step, time.Since(begun).Round(time.Second), w.reports.Load(), len(w.findings))
	}()
	// Ctrl-C ends the steps, so that the test removes its disks and networks.
	interrupted, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	w.settle()
	for interrupted.Err() == nil && (time.Since(begun) < *duration || *duration == 0 && w.step < *stepCount) {
		w.step++
		w.takeStep(append(w.faultSteps(), w.otherSteps()...))
		w.checkReports()
		w.checkAgentsRun()
	}
	w.repairAll()
	w.settle()
}

// step is a weighted test action and the hosts to which it can apply.
type step struct {
	weight int
	hosts  []*host
	take   func(*host)
}

// faultSteps returns the steps that may also happen while a command runs.
func (w *world) faultSteps() []step {
	running := w.hostsWhere((*host).IsRunning)
	return []step{
		{6, running, w.restartAgent},
		{4, running, w.stopAgent},
		{2, w.hostsWhere(func(h *host) bool { return h.space != nil && !h.isCut }), w.cutNetwork},
		{2, w.hostsWhere(func(h *host) bool { return h.space != nil && !h.isFull }), w.fillDisk},
		{10, w.hostsWhere(func(h *host) bool { return !h.IsRunning() }), w.startAgent},
		{8, w.hostsWhere(func(h *host) bool { return h.isCut }), w.restoreNetwork},
		{5, w.hostsWhere(func(h *host) bool { return h.isFull }), w.freeDisk},
	}
}

// otherSteps returns the commands of an operator, and the step "settle".
func (w *world) otherSteps() []step {
	running := w.hostsWhere((*host).IsRunning)
	steps := []step{
		{14, running, w.fireEvent},
		{4, running, w.askQuery},
		{6, running, w.changeTags},
		{4, running, func(*host) { w.settle() }},
	}
	switch keeper := w.hosts[0]; {
	case !keeper.IsRunning():
	case w.victim == nil:
		steps = append(steps, step{1, w.hosts[1:], w.evictHost})
	case !keeper.isFull:
		steps = append(steps, step{5, []*host{w.victim}, w.replaceHost})
	}
	return steps
}

// takeStep takes one of the possible steps, by weight, for a random host.
func (w *world) takeStep(steps []step) {
	var lots []step
	for _, s := range steps {
		if len(s.hosts) > 0 {
			for range s.weight {
				lots = append(lots, s)
			}
		}
	}
	s := pick(w, lots...)
	s.take(pick(w, s.hosts...))
}

// checkReports compares the command output of a random agent with the recorded steps and handler runs.
func (w *world) checkReports() {
	w.checkAgentsRun()
	w.checkRuns()
	running := w.hostsWhere((*host).IsRunning)
	if len(running) == 0 {
		return
	}
	at := pick(w, running...)
	w.checkMembers(at, filter{})
	w.checkMembers(at, filter{role: pick(w, roles...)})
	w.checkStatus(at)
	if len(w.events) > 0 {
		w.checkOutcome(at, pick(w, w.events[max(0, len(w.events)-recentEvents):]...))
	}
}

// pick returns a random choice.
func pick[T any](w *world, choices ...T) T { return choices[w.rng.IntN(len(choices))] }
