//go:build linux

package sim

import "time"

// These checks must apply to at least half of their cases.
const (
	// commandsWork counts each command of a user's step once. The commands of checks do not count.
	commandsWork = "commands work"
	// rolloutsEndRight counts each rollout once.
	rolloutsEndRight = "rollouts stop exactly at a failure"
)

// randomChecks lists the checks of random steps, so that a search notices a check that no run reaches. Stories have
// further checks.
var randomChecks = []string{
	commandsWork, "commands work without faults", "commands end", "output is JSON", "exit codes fit the output",
	"commands name each selected host", "commands name only selected hosts", "success needs a selected host",
	"healthy hosts answer", "answers are real", "answers are true", "queries are answered", "status is true",

	"accepted events run", "events run at most once", "events run in order", "events run only on selected hosts",
	"refused events do not run", "payloads arrive unchanged", "results are true", "results last",
	"outcomes count each run once", runsAreNotDenied, "waits report finished runs",
	jobResultsAreTrue, stopsEndRuns, stopsNeedTheOwner, stoppedStayStopped, dismissalsEndWarnings,

	"values need a keeper", "values reach each host", "values find their handlers", "values run in order",
	"only accepted values run", "completed values do not run again", "states of values are true",

	rolloutsEndRight, "rollouts run once on each host", "stopped rollouts start nothing", "at most N hosts run a step",
	"deploys report the truth", "a rollback wins", "the last release ends everywhere", "broken hosts go first",
	"steps need a handler", "waits end with their answer", "commands agree",

	"the cluster heals in time", "members are alive", "members is true", "healthy hosts are listed as live",
	"tags are true", "member events are true", "member events arrive", "invited hosts enroll", "late hosts join",
	"hosts leave without a client", "temporary hosts need no operator",
	tagsSpread, stopsAreNoFailures, stoppedHostsAreAwaited, allHostsRenew,

	"evictions succeed", "evictions last", "evictions replace the key at once", "revocations spread",
	"evicted clients are refused", "evicted clients start nothing", "evicted hosts get no events",
	"honest clients stay accepted", "honest hosts stay members", "one epoch is in use", "old epochs are removed",
	"trust lists end all clients", "the root key is replaced", "thieves are evicted or named", "honest guests stay",
	"protected runs are signed", "refused runs are reported", "listed clients run", "reloads succeed", rotationsAreTrue,
	revocationsAreHeld, trustListsAreHeld,

	"agents keep running", "agents stop", "files survive crashes",
}

// expectf applies a check. It records a violation unless isTrue.
func (t *timeline) expectf(check string, isTrue bool, format string, args ...any) {
	t.expectUnlessf("", check, isTrue, format, args...)
}

// expectUnlessf is like expectf, but only counts the case if there is an excuse.
func (t *timeline) expectUnlessf(e excuse, check string, isTrue bool, format string, args ...any) {
	if t.countCase(e, check, isTrue) {
		t.failf(check, format, args...)
	}
}

// countCase counts a case of a check, and reports whether the case violates the check.
func (t *timeline) countCase(e excuse, check string, isTrue bool) (isViolation bool) {
	if e == "" {
		t.tally.Applied[check]++
		return !isTrue
	}
	t.tally.Excused[check]++
	if !isTrue {
		t.tally.Needed[e]++
		t.detailf("     excused from %q by %s", check, e)
	}
	return false
}

// patience limits how long a run continues after a promise was late.
const patience = 3 * time.Minute

// awaitPromise waits until verify returns nil. It records a violation if a call after limit still returns an error.
func (w *world) awaitPromise(check string, limit time.Duration, verify func() error) {
	w.tally.Applied[check]++
	for begun := time.Now(); ; {
		waited := time.Since(begun)
		switch err := verify(); {
		case err == nil:
			return
		case waited > limit+patience:
			w.failf(check, "%v", err)
			w.abortf("recovery", "%s, even after %v: %v", check, waited, err)
		case waited >= limit:
			w.failf(check, "after %v: %v", waited, err)
			time.Sleep(max(time.Second, waited/4))
		default:
			w.detailf("     waiting: %v", err)
			pause := time.Second // measures the time to heal
			if limit > roughHealingTime {
				pause = max(pause, waited/4)
			}
			time.Sleep(min(pause, limit-time.Since(begun)))
		}
	}
}
