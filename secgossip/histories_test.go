package secgossip

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

var (
	histories    = flag.Int("histories", 0, "how many random histories to live through; 0 is a few")
	historySeed  = flag.Uint64("history", 0, "the one history to live through, by the seed that a failure names")
	historySteps = flag.String("steps", "", "of that history only the steps of these numbers, as in 3,7,12")
)

const (
	historyHosts = 10
	// historyLength is the period during which faults are injected.
	historyLength = 90 * time.Second
)

// The test injects full disks, wrong clocks, crashes, partitions and interrupted calls. Meanwhile keepers
// rotate and evict, and clients fire events. After the faults end, the cluster must recover by itself.
func TestRandomHistoriesEndWell(t *testing.T) {
	skipIfShort(t)
	seeds := []uint64{*historySeed}
	if *historySeed == 0 {
		seeds = nil
		for range cmp.Or(*histories, 2) {
			seeds = append(seeds, rand.Uint64N(1<<32)+1)
		}
	}
	took := make([]time.Duration, len(seeds))
	t.Run("seed", func(t *testing.T) {
		for i, seed := range seeds {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) {
					h := newHistory(c, seed)
					h.plan()
					h.run()
					took[i] = h.wantRecovery()
				})
			})
		}
	})
	slices.Sort(took)
	if n := len(took); n > 0 {
		t.Logf("%d histories: one epoch again after %v (median), %v (99th of 100), %v (the slowest)", n, took[n/2], took[n*99/100], took[n-1])
	}
}

// All hosts lose power in the middle of a rotation, and restart one by one.
func TestPowerCutInTheMiddleOfARotationLeavesOneEpoch(t *testing.T) {
	skipIfShort(t)
	for seed := range uint64(3) {
		inBubble(t, func(t *testing.T, c *cluster) {
			h := newHistory(c, seed)
			h.rotate(0)
			at := h.randomDuration(700 * time.Millisecond)
			h.addStep(at, "power goes everywhere, and comes back host by host", func() {
				for _, host := range h.hosts {
					host.kill()
				}
			})
			for _, i := range h.rng.Perm(len(h.hosts)) {
				at += h.randomDuration(time.Second)
				h.addAction(at, func() { h.start(h.hosts[i]) })
			}
			h.run()
			h.wantRecovery()
		})
	}
}

// history is a sequence of faults and operations on a cluster. A seed determines all steps in advance.
type history struct {
	c       *cluster
	rng     *rand.Rand
	begin   time.Time
	hosts   []*historyHost  // members and evicted hosts; the first three are keepers
	reserve [2]*historyHost // hosts that may join later
	clients *historyClients
	log     logBuffer // errors that the nodes have logged

	steps   []*step
	actions []action        // actions that have not run yet
	calls   sync.WaitGroup  // running calls of operators and clients
	context context.Context // context for calls that are not interrupted

	planState struct { // earlier choices of plan
		first     int                      // index of the first host that may be killed or partitioned
		punctual  bool                     // all clock errors stay within tolerance
		until     map[string]time.Duration // end time of each fault, by kind and host
		evictions int
		bans      int
		joins     int
	}
}

// step is one fault or operation, shown as one line of the history.
type step struct {
	number      int
	offset      time.Duration
	description string

	mu     sync.Mutex
	result string // result of the step's call, if any
}

// action is a function that runs at a given time. A step has one or more actions, such as the start and the
// end of a fault.
type action struct {
	offset time.Duration
	step   *step // nil for a background action
	do     func()
}

func newHistory(c *cluster, seed uint64) *history {
	h := &history{c: c, rng: rand.New(rand.NewPCG(seed, 1)), context: c.t.Context()}
	if !*nodeLog {
		c.logger = slog.New(slog.NewTextHandler(&h.log, &slog.HandlerOptions{Level: slog.LevelError}))
	}
	c.net.SetDelay(time.Millisecond, 30*time.Millisecond)
	// Backdate the certificates, so that they are valid on a host whose clock is days slow.
	c.age = 3 * 24 * time.Hour
	time.Sleep(c.age + time.Hour)
	var all []*historyHost
	for i := range historyHosts + len(h.reserve) {
		var roles []pki.Role
		if 0 < i && i < 3 { // the founder is a keeper anyway
			roles = append(roles, pki.RoleKeeper)
		}
		host := h.newHost(fmt.Sprintf("n%d", i), roles...)
		host.must(host.tryStart())
		host.stop()
		all = append(all, host)
	}
	h.hosts = all[:historyHosts:historyHosts]
	copy(h.reserve[:], all[historyHosts:])
	// A node rejects events from before its first start. Wait longer than the maximum event lifetime of
	// an hour, so that this rule affects no event.
	time.Sleep(2 * time.Hour)
	for _, host := range h.hosts {
		host.must(host.tryStart())
		if host != h.hosts[0] {
			host.join(h.hosts[0].host)
		}
		host.noteJoin()
	}
	c.settle()
	h.clients = newHistoryClients(h)
	h.begin = time.Now()
	h.planState.first, h.planState.until = h.rng.IntN(historyHosts), make(map[string]time.Duration)
	return h
}

// addStep adds a step and its first action to the history.
func (h *history) addStep(at time.Duration, what string, do func()) *step {
	s := &step{number: len(h.steps) + 1, offset: at, description: what}
	h.steps = append(h.steps, s)
	h.addAction(at, do)
	return s
}

// addAction adds an action to the last step.
func (h *history) addAction(at time.Duration, do func()) {
	h.actions = append(h.actions, action{at, h.steps[len(h.steps)-1], do})
}

// addBackground adds an action that belongs to no step.
func (h *history) addBackground(at time.Duration, do func()) {
	h.actions = append(h.actions, action{at, nil, do})
}

// randomDuration returns a random duration of up to most, rounded to 10 ms.
func (h *history) randomDuration(most time.Duration) time.Duration {
	return time.Duration(h.rng.Int64N(int64(most))).Round(10 * time.Millisecond)
}

// run runs all actions at their times.
func (h *history) run() { h.runUntil(1<<63 - 1) }

// runFor runs the actions that are due within d, and returns after d.
func (h *history) runFor(d time.Duration) {
	end := time.Now().Add(d)
	h.runUntil(end.Sub(h.begin))
	time.Sleep(time.Until(end))
}

func (h *history) runUntil(end time.Duration) {
	only := strings.Split(*historySteps, ",")
	for {
		slices.SortStableFunc(h.actions, func(a, b action) int { return cmp.Compare(a.offset, b.offset) })
		if len(h.actions) == 0 || h.actions[0].offset > end {
			return
		}
		next := h.actions[0]
		h.actions = h.actions[1:]
		if next.step != nil && *historySteps != "" && !slices.Contains(only, fmt.Sprint(next.step.number)) {
			continue
		}
		time.Sleep(time.Until(h.begin.Add(next.offset)))
		next.do()
	}
}

// end records the result of the step's call.
func (s *step) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.result = "done"; err != nil {
		s.result = err.Error()
	}
}

// String returns the steps in order, and the errors that the nodes have logged.
func (h *history) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "what happened to %d hosts, of which n0, n1 and n2 are keepers:\n", historyHosts)
	for _, s := range slices.SortedStableFunc(slices.Values(h.steps), func(a, b *step) int { return cmp.Compare(a.offset, b.offset) }) {
		s.mu.Lock()
		fmt.Fprintf(&b, "%3d. %6.2f s  %s", s.number, s.offset.Seconds(), s.description)
		if s.result != "" {
			fmt.Fprintf(&b, " -> %s", s.result)
		}
		b.WriteByte('\n')
		s.mu.Unlock()
	}
	errors := make(map[string]int)
	for _, line := range lines(&h.log, "msg=") {
		_, text, _ := strings.Cut(line, "msg=")
		errors[strings.TrimSpace(text)]++
	}
	for _, text := range slices.Sorted(maps.Keys(errors)) {
		fmt.Fprintf(&b, "logged %d times: %s\n", errors[text], text)
	}
	return b.String()
}
