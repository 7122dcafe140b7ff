//go:build linux

package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// releaseName is the name of the value and the events that rollouts use. The text of a release is its number.
const releaseName = "release"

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
	ID      string // of the value
	Stopped bool
	Hosts   []struct {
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

func (s *step) rollOutRandomly() {
	r := s.newRelease(pick(s, byRollingSet, byRollingSet, byRollingEvent), pick(s, 1, 1, 2))
	r.failingHost, r.duration = pick(s, nil, s.pickHost()), s.upTo(3*time.Second)
	s.deployRandomly(r)
}

func (s *step) rollBackRandomly() {
	s.deployRandomly(s.newRelease(pick(s, bySet, byEvent, byRollingSet), 1))
}

// deployRelease runs the command for a release. It checks the result of a rollout that nothing has disturbed.
func (s *step) deployRelease(c *client, at *host, r *release) *release {
	r.begunAt = time.Now()
	r.result = s.callAgent(c, at, r.arguments()...)
	r.endedAt = time.Now()
	isOverlapping := func(other *release) bool {
		return other != r && (other.endedAt.IsZero() || other.endedAt.After(r.begunAt.Add(-time.Minute)))
	}
	if !r.result.decodeJSON(&r.report) || !r.isRollout() || !s.isCalm() ||
		slices.ContainsFunc(s.releases, isOverlapping) {
		return r
	}
	hasFailed := slices.ContainsFunc(r.runs, func(run *releaseRun) bool { return run.state == stateFailed })
	if r.report.Stopped != hasFailed || hasFailed && r.result.code != exitFailed {
		s.failf("rollouts stop exactly at a failure", "a run has failed: %t; got %v", hasFailed, r.result)
	}
	for _, h := range s.members {
		if count := r.countRuns(h); !hasFailed && h.knownAt.Before(r.begunAt) && !h.knownAt.IsZero() && count != 1 {
			s.failf("rollouts run once on each host", "%s ran %d times: %v", h.name, count, r.result)
		}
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
	if run.state = stateDone; r.failingHost == h {
		run.state = stateFailed
		return failureCode
	}
	return 0
}

// checkStep checks the start of a run for a step of a rollout.
func (w *world) checkStep(r *release, run *releaseRun) {
	active, isNewStep := 1, true
	for _, other := range r.runs {
		if !r.isStep(other) || other.host.hadTrouble(lostState, r.begunAt) {
			continue
		}
		if other.isActive {
			active++
		}
		if other.eventID == run.eventID {
			isNewStep = false
		} else if other.state != stateDone {
			w.failf("stopped rollouts start nothing", "%s starts release %d, which is %s on %s",
				run.host.name, r.number, other.state, other.host.name)
		}
	}
	if active > r.size {
		w.failf("at most N hosts run a step", "%d hosts run release %d, want at most %d", active, r.number, r.size)
	}
	// The event of the last step may reach its hosts after the command has ended.
	if !r.endedAt.IsZero() && isNewStep {
		if r.lateStep != "" {
			w.failf("stopped rollouts start nothing", "%s starts release %d after %v",
				run.host.name, r.number, r.result)
		}
		r.lateStep = run.eventID
	}
	for _, shown := range r.report.Hosts {
		if shown.Node == run.host.name && shown.EventID != run.eventID {
			w.failf("stopped rollouts start nothing", "%s starts release %d after %v", shown.Node, r.number, r.result)
		}
	}
}

// checkRollbackStays checks that a host which has completed a release starts no release that had begun before it. Hosts
// run events in the order of their arrival, so one of the two runs must be for a value.
func (w *world) checkRollbackStays(r *release, run *releaseRun) {
	if len(r.runs) == 0 || w.hadTrouble(anyTrouble, r.begunAt) || w.traits.isRough() {
		return
	}
	isValueRun := r.way == bySet || r.way == byRollingSet && !r.isStep(run)
	for _, later := range w.releases {
		isDone := func(other *releaseRun) bool { return other.host == run.host && other.state == stateDone }
		isLater := later.begunAt.After(r.runs[0].startedAt.Add(2 * w.traits.roundTrip))
		if isLater && (isValueRun || later.way == bySet) && slices.ContainsFunc(later.runs, isDone) {
			w.failf("a rollback wins", "%s runs release %d after %d", run.host.name, r.number, later.number)
		}
	}
}

// settleReleases sets a good release, so that no host retries an earlier release or warns of it.
func (s *step) settleReleases() {
	if len(s.releases) > 0 {
		s.awaitPromise("a rollback wins", recoveryTime, func() error {
			r := s.deployRelease(s.admin, s.members[0], s.newRelease(bySet, 0))
			if r.result.code != 0 {
				return fmt.Errorf("got %v", r.result)
			}
			return nil
		})
	}
}
