package health

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// clockLogDelay is how long a clock must be wrong before a warning is logged. A host that resumes from suspend
// may need a moment to set its clock.
const clockLogDelay = time.Minute

// isLogged reports whether p should be logged now. It skips most problems of isDerived, because other
// packages log them.
func (m *Monitor) isLogged(p problem.Problem) bool {
	hasLasted := time.Since(m.problemTimes.firstSeenAt(problem.KeyOf(p))) >= clockLogDelay
	switch p.Code {
	case problem.ClockWrong.Code, problem.ClocksDiffer.Code:
		return hasLasted
	case problem.MemberClockWrong.Code: // only while most clocks agree with the local clock
		isAlive := m.config.Members.Status(pki.Name(p.Nodes[0])) == members.StatusAlive
		return hasLasted && isAlive && m.config.Clock.View().HasMajority()
	case problem.NoKeeper.Code: // only while a rotation is due
		return m.config.Epochs.PrimaryEpoch() > 0 &&
			m.config.Now().Sub(m.config.Epochs.CreatedAt()) >= m.config.Epochs.Interval()
	}
	return !isDerived(p)
}

// problemLog records when each problem was logged, by key. It holds at most a few entries per member.
type problemLog map[string]*loggedProblem

type loggedProblem struct {
	problem.Problem
	loggedAt time.Time // when the problem was last logged
	isOpen   bool      // the end of the problem has not been logged yet
}

// logChanged logs new problems, solved problems, and problems whose log interval has passed. A problem that comes and
// goes is also logged only once per interval.
func (l problemLog) logChanged(logger *slog.Logger, all []problem.Problem, isLogged func(problem.Problem) bool) {
	now := time.Now()
	for _, p := range all {
		if entry := l[problem.KeyOf(p)]; isLogged(p) && (entry == nil || entry.isDue(now)) {
			l[problem.KeyOf(p)] = &loggedProblem{p, now, true}
			level := slog.LevelError
			if isDerived(p) || p.Severity != problem.Critical {
				level = slog.LevelWarn
			}
			logger.Log(context.Background(), level, p.What, slog.String("next", p.Hint()))
		}
	}
	maps.DeleteFunc(l, func(_ string, entry *loggedProblem) bool {
		if slices.ContainsFunc(all, entry.isContinuedBy) {
			return false
		}
		if entry.isOpen {
			entry.isOpen = false
			message := "problem solved"
			if entry.Kind == problem.Clock {
				message = "the clock is right again"
			}
			logger.Info(message, slog.String("problem", entry.What))
		}
		return entry.isDue(now)
	})
}

// isContinuedBy reports whether p is the logged problem or a later stage of it.
func (l *loggedProblem) isContinuedBy(p problem.Problem) bool {
	switch {
	case problem.KeyOf(p) == problem.KeyOf(l.Problem):
		return true
	case l.Code == problem.CertificateEnds.Code:
		return problem.KeyOf(p) == problem.Expired.Key
	case l.Code == problem.ClockWrong.Code, l.Code == problem.ClocksDiffer.Code:
		return p.Code == problem.ClockWrong.Code || p.Code == problem.ClocksDiffer.Code
	}
	return false
}

// isDue reports whether the log may repeat the problem.
func (l *loggedProblem) isDue(now time.Time) bool {
	if l.Code == problem.NoKeeper.Code {
		return now.Sub(l.loggedAt) >= time.Hour
	}
	return now.Sub(l.loggedAt) >= 24*time.Hour
}
