package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/secgossip"
)

// Join contacts the addresses in the settings: those of join once, of which at least one
// must answer, if only by another program, and then those of retry-join until one answers or
// retry-max is reached. It returns at once; the channel gets the result of each part. Then it
// looks for members that are missing, until the agent stops. Call it only once.
func (a *agent) Join() <-chan error {
	joined := make(chan error, 2)
	a.goroutines.Go(func() {
		err := a.joinConfigured()
		joined <- err
		if err == nil && len(a.settings.RetryJoin) > 0 {
			err = a.retryJoin()
			joined <- err
		}
		if err == nil {
			a.rejoinLoop(slices.Concat(a.settings.Join, a.settings.RetryJoin))
		}
	})
	return joined
}

func (a *agent) joinConfigured() error {
	if len(a.settings.Join) == 0 {
		return nil
	}
	n, err := a.joinTargets(a.settings.Join)
	if errors.Is(err, secgossip.ErrNotNode) && a.node.ShutOut() == nil {
		// Serf has that port while a cluster moves from it. Other members may come to this node.
		a.logger.Warn("no member is where join leads", "error", err, "next", "another cluster or another program, such as Serf, has that port: correct `join` in the settings of this host, or leave it out")
		return nil
	}
	if err != nil {
		return a.joinProblem(err, "is that agent running, and reached by UDP and TCP? --retry-join keeps trying instead of giving up")
	}
	a.logger.Info("joined", "answered", n)
	return nil
}

// joinProblem adds the next step to an error of joining: next, unless a member has
// answered that this node was revoked or replaced.
func (a *agent) joinProblem(err error, next string) error {
	if out := a.node.ShutOut(); out != nil {
		return &home.Problem{Err: fmt.Errorf("%w (%w)", out, err), Next: out.Step()}
	}
	return &home.Problem{Err: err, Next: next}
}

// joinTargets looks up the places and joins by the addresses found. It ignores places that
// cannot be looked up if there are others.
func (a *agent) joinTargets(places []string) (int, error) {
	addresses, notFound := discover.Finder{Run: a.askProvider}.Find(a.ctx, places)
	if len(addresses) == 0 {
		return 0, notFound
	}
	n, err := a.node.Join(a.ctx, addresses)
	if err != nil {
		err = errors.Join(notFound, err)
	}
	return n, err
}

// joinSchedule decides when to try to join. The pause between two attempts is that of the
// settings, plus or minus a quarter, so that hosts that start together do not collide at
// every attempt. Since such hosts are usually up a second or two later, there are extra
// tries between the first and the second attempt, at pauses that double. They do not
// count as attempts.
type joinSchedule struct {
	interval       time.Duration
	count          int       // attempts so far
	secondDue      time.Time // when the second one is due
	nextEarlyPause time.Duration
}

// firstEarlyPause is the first of those pauses, plus or minus a half. With an interval of 15 s
// there are four extra tries.
const firstEarlyPause = 500 * time.Millisecond

func newJoinSchedule(interval time.Duration, now time.Time) *joinSchedule {
	a := &joinSchedule{interval: interval, count: 1, nextEarlyPause: firstEarlyPause}
	a.secondDue = now.Add(a.regularPause())
	return a
}

func (a *joinSchedule) regularPause() time.Duration { return withJitter(a.interval) }

// withJitter returns an interval plus or minus a quarter.
func withJitter(interval time.Duration) time.Duration { return interval*3/4 + rand.N(interval/2) }

// nextPause is how long to wait before the next try, and whether that counts as an attempt.
func (a *joinSchedule) nextPause(now time.Time) (pause time.Duration, counts bool) {
	if a.count > 1 {
		a.count++
		return a.regularPause(), true
	}
	pause = a.nextEarlyPause/2 + rand.N(a.nextEarlyPause)
	a.nextEarlyPause *= 2
	if left := a.secondDue.Sub(now); pause >= left {
		a.count++
		return max(0, left), true
	}
	return pause, false
}

// joinProblemKey is the key of the problem that nobody answers at the addresses to join by.
const joinProblemKey = "join"

// isAlone reports whether no other member is alive, whichever side has joined. If the others do
// not accept this node, it is false: that is reported instead.
func (a *agent) isAlone() bool {
	return a.node.ShutOut() == nil && !slices.ContainsFunc(a.node.Members(), func(m secgossip.Member) bool {
		return m.Status.IsLive() && m.Name != a.node.Name()
	})
}

// hasMetNoMember reports whether this node is alone and has met nobody since its start. Members that it has met and
// misses now are a problem of their own.
func (a *agent) hasMetNoMember() bool {
	return a.isAlone() && !slices.ContainsFunc(a.node.Members(), func(m secgossip.Member) bool {
		return m.Name != a.node.Name() && m.State != secgossip.StateUnseen
	})
}

// joiner is a series of attempts to join by some places.
type joiner struct {
	*agent
	targets  []string
	reminder retry.Reminder
}

// tryToJoin looks the places up again and joins. It fails if no other member answers. If this node is alone, the
// log says why when the reason has changed, or once an hour.
func (j *joiner) tryToJoin() (answered int, err error) {
	answered, err = j.joinTargets(j.targets)
	if live, _ := j.countMembers(); err == nil && live == 0 {
		// The list may be the same on all hosts, and so include this one.
		err = errors.New("only this node answered")
	}
	if err == nil {
		j.problems.Clear(joinProblemKey)
		j.reminder = retry.Reminder{}
		return answered, nil
	}
	if j.ctx.Err() != nil {
		return 0, err
	}
	j.problems.SetWhile(j.hasMetNoMember, joinProblemKey, "no member answered yet: "+strings.ReplaceAll(err.Error(), "\n", "; "),
		"start the agent there, open its port, TCP and UDP, or correct `join` and `retry-join` in the settings of this host")
	level := slog.LevelDebug
	if j.isAlone() && j.reminder.IsDue(err, time.Now()) {
		level = slog.LevelWarn
	}
	j.logger.Log(j.ctx, level, "no member answered yet", "error", err)
	return 0, err
}

// retryJoin tries until a member answers.
func (a *agent) retryJoin() error {
	series := joiner{agent: a, targets: a.settings.RetryJoin}
	attempts, counts := newJoinSchedule(a.plan.RetryInterval, time.Now()), true
	for {
		answered, err := series.tryToJoin()
		if err == nil {
			a.logger.Info("joined", "answered", answered)
			return nil
		}
		if a.ctx.Err() != nil {
			return nil
		}
		if counts && attempts.count == a.plan.RetryMax {
			return a.joinProblem(fmt.Errorf("no member answered in %d attempts: %w", attempts.count, err),
				"are those agents running, and reached by UDP and TCP? without --retry-max it is tried for ever")
		}
		var pause time.Duration
		if pause, counts = attempts.nextPause(time.Now()); !retry.Sleep(a.ctx, pause) {
			return nil
		}
	}
}

// rejoinLoop joins by the places whenever this node is alone or misses members. It knows addresses of
// theirs, which may have changed meanwhile: then only a name leads there.
func (a *agent) rejoinLoop(places []string) {
	series := joiner{agent: a, targets: places}
	for len(places) > 0 && retry.Sleep(a.ctx, withJitter(a.plan.RetryInterval)) {
		live, missing := a.countMembers()
		// Of all members that miss another, one tries at a time, however many there are.
		if a.node.ShutOut() != nil || live > 0 && (missing == 0 || rand.N(live+1) > 0) {
			continue
		}
		if answered, err := series.tryToJoin(); err == nil && live == 0 {
			a.logger.Info("joined again", "answered", answered)
		}
	}
}

// countMembers counts the other members that are alive, and the members that this node looks for. Members of an
// earlier run are among the latter until this node has met them: they may have other addresses by now.
func (a *agent) countMembers() (live, missing int) {
	for _, m := range a.node.Members() {
		switch {
		case m.Name == a.node.Name():
		case m.Status == secgossip.StatusFailed || m.State == secgossip.StateUnseen:
			missing++
		case m.Status.IsLive():
			live++
		}
	}
	return live, missing
}

// askProvider has the runner ask a discovery provider, which must be one of the settings.
func (a *agent) askProvider(ctx context.Context, place string) ([]string, error) {
	number := slices.Index(a.plan.Providers, place)
	if number < 0 {
		return nil, discover.ErrNoPrograms
	}
	return a.runner.Find(ctx, number)
}

// providerStatus returns the status of each provider, by its number and program. The arguments may
// be secret and are left out.
func (a *agent) providerStatus() map[string]string {
	all := make(map[string]string)
	for number, place := range a.plan.Providers {
		path, _, _ := discover.Provider(place)
		m := a.runner.Provider(number)
		text := fmt.Sprintf("%d runs, %d failures, %d addresses", m.Runs, m.Failures, len(m.Addresses))
		if m.Problem != "" {
			text += ", failed: " + m.Problem
		}
		all[fmt.Sprintf("%d %s", number, path)] = text
	}
	return all
}
