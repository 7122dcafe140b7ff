//go:build linux

package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// releaseName is the name of the value and the events that rollouts use. The text of a release is its number.
const releaseName = "release"

// bothReleaseFilters are the filters that the manual gives a handler for releases.
const bothReleaseFilters = "set:release,user:release"

// deployWay is a way to deploy a release.
type deployWay int

const (
	bySet deployWay = iota
	byEvent
	byRollingSet
	byRollingEvent
)

// release holds the facts about one command that deploys.
type release struct {
	number      int
	way         deployWay
	size        int   // hosts in each step of a rollout
	failingHost *host // the release fails there
	duration    time.Duration

	client           *client
	agent            *host // may be anyAgent
	begunAt, endedAt time.Time
	result           result
	report           rolloutReport
	runs             []*releaseRun // oldest first
	lateStep         string        // event of the step that had its first run after the command had ended
}

// releaseRun is one run for a release.
type releaseRun struct {
	*run
	host     *host
	eventID  string
	isActive bool
}

// rolloutReport is the output of the commands that deploy.
type rolloutReport struct {
	ID, Value string // of the stored value
	Stopped   bool
	Hosts     []struct {
		Node, State string
		EventID     string `json:"event_id"`
	}
}

func (w *world) newRelease(way deployWay, size int) *release {
	r := &release{number: len(w.releases), way: way, size: size, duration: time.Second}
	w.releases = append(w.releases, r)
	return r
}

// arguments returns the command line that deploys the release.
func (r *release) arguments() []string {
	args := []string{"set", "--wait", "--timeout=20s"}
	if r.way == byEvent || r.way == byRollingEvent {
		args = []string{"event", "--wait=done:20s"}
	}
	if r.isRollout() {
		args = append(args, "--rolling", strconv.Itoa(r.size))
	}
	return append(args, releaseName, strconv.Itoa(r.number))
}

func (r *release) isRollout() bool { return r.way == byRollingSet || r.way == byRollingEvent }

// isStep reports whether a run belongs to a step. The first run always does, and the value has another Lamport time.
// But a keeper raises the number of a value that it has signed with a wrong clock, so the id counts too.
func (r *release) isStep(run *releaseRun) bool {
	return r.isRollout() && run.eventID != r.report.ID && (len(r.runs) == 0 || r.runs[0].ltime == run.ltime)
}

// stepSize returns the smallest number of hosts in a step of a random rollout. It keeps the rollouts of a fleet short.
func (t traits) stepSize() int { return max(1, t.hosts/5) }

func (s *step) rollOutRandomly() {
	r := s.newRelease(pick(s, byRollingSet, byRollingSet, byRollingEvent), pick(s, 1, 1, 2)*s.traits.stepSize())
	r.failingHost, r.duration = pick(s, nil, s.pickHost()), s.upTo(3*time.Second)
	s.deployRandomly(r)
}

func (s *step) rollBackRandomly() {
	s.deployRandomly(s.newRelease(pick(s, bySet, byEvent, byRollingSet), s.traits.stepSize()))
}

// deployRelease runs the command for a release, and checks its result.
func (s *step) deployRelease(c *client, at *host, r *release) *release {
	r.client, r.agent, r.begunAt = c, at, time.Now()
	unsettled := s.listUnsettled()
	r.result = s.callAgent(c, at, r.arguments()...)
	r.endedAt = time.Now()
	r.result.decodeJSON(&r.report)
	s.checkReportedStates(r)
	s.checkWaitEnded(r)
	if r.isRollout() {
		s.checkRollout(r)
		s.checkChoiceOfHosts(r, unsettled)
	}
	return r
}

func (r *release) countRuns(h *host) (count int) {
	for _, run := range r.runs {
		if run.host == h {
			count++
		}
	}
	return count
}

// runRelease simulates the handler of releases. It returns the exit code.
func (h *host) runRelease(ctx context.Context, begun *run, p kernel.Program) int {
	if len(p.Stdin) == 0 {
		return 0
	}
	eventID := findVariable(p, "SECGOSSIP_EVENT_ID")
	r, run := h.world.releases[begun.input], &releaseRun{run: begun, host: h, eventID: eventID, isActive: true}
	if r.isStep(run) && !h.hadTrouble(lostState, r.begunAt) { // a restored host may repeat any event
		h.world.checkStep(r, run)
	}
	h.world.checkRollbackStays(r, run)
	r.runs, h.started = append(r.runs, run), append(h.started, begun)
	defer func() { run.isActive = false }()
	select {
	case <-ctx.Done():
		return -1
	case <-time.After(r.duration):
	}
	run.state, run.endedAt = stateDone, time.Now()
	if r.failingHost == h {
		run.state = stateFailed
		return failureCode
	}
	return 0
}

// findFinalRelease returns the latest release if a keeper has stored it in this round, and if no other release was
// under way. Otherwise it returns nil.
func (w *world) findFinalRelease() *release {
	if len(w.releases) == 0 {
		return nil
	}
	r := slices.MaxFunc(w.releases, func(a, b *release) int { return a.begunAt.Compare(b.begunAt) })
	isStored := r.report.ID != "" && r.report.Value == strconv.Itoa(r.number) && r.begunAt.After(w.recoveredAt)
	if !isStored || w.hasRival(r) || r.client.eviction != nil || w.excuseValue(releaseName) != "" ||
		w.hadKeeperTrouble(lostState, r.begunAt) {
		return nil
	}
	return r
}

// verifyRelease returns an error unless all members store a release, and have begun no other release after it.
func (w *world) verifyRelease(r *release) error {
	for _, h := range w.members {
		if stored, err := h.listValues(); stored[releaseName] != r.report.Value {
			return cmp.Or(err, fmt.Errorf("%s stores %v, want release %d", h.name, stored, r.number))
		}
		last := h.lastRun(releaseName)
		if h.releaseFilter == bothReleaseFilters && (last == nil || last.input != r.number) {
			return fmt.Errorf("the latest run of %s is %+v, want release %d", h.name, last, r.number)
		}
	}
	return nil
}

// settleReleases sets a good release, so that no host retries an earlier release or warns of it. It returns how
// long it has waited for a second attempt.
func (s *step) settleReleases() time.Duration {
	if len(s.releases) == 0 {
		return 0
	}
	const maxLead = 2*time.Minute + maxSkew // of a Lamport time from a host with a skewed clock
	isAhead := s.hadTrouble(wrongClock, s.begunAt) && s.hadTrouble(skewedClock, time.Now().Add(-maxLead))
	if s.setGoodRelease(lamportIsAhead.onlyIf(isAhead)) || !isAhead {
		return 0
	}
	time.Sleep(maxLead)
	s.setGoodRelease("")
	return maxLead
}

// setGoodRelease checks and reports whether a new release is done on all hosts.
func (s *step) setGoodRelease(e excuse) bool {
	r := s.deployRelease(s.admin, s.members[0], s.newRelease(bySet, 0))
	isDone := !slices.ContainsFunc(s.members, func(h *host) bool {
		return h.releaseFilter == bothReleaseFilters && r.reportedState(h) != stateDone
	})
	s.expectUnlessf(e, "a rollback wins", isDone, "a host lacks release %d: %v", r.number, r.result)
	return isDone
}
