package main

import (
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// warnOfClientEnd warns once per command if the client expires soon, so that the log of a CI job shows the
// expiry. It also warns if a renewal is due, because a CI job may discard the renewed files.
func (e *env) warnOfClientEnd(c *homedir.Client, now time.Time) {
	isEnding, isRenewable := homedir.IsClientEnding(c, now)
	if !isEnding || e.hasWarnedOfEnd {
		return
	}
	e.hasWarnedOfEnd = true
	end, _ := homedir.ClientExpiry(c, now)
	advice := "It is never renewed, so replace it"
	if isRenewable {
		advice = "Use renews its folder, but not a stored copy such as a CI secret. Replace such a copy"
	}
	left := formatRemaining(end.Sub(now).Truncate(time.Second))
	e.warn("client {} expires in {}, at {}. {}: run {} on the laptop or a keeper",
		c.Name, left, term.FormatDate(end), advice, problem.SecretCommand)
}

// addClientExpiryWarning adds a warning to v if the renewal of the calling client is overdue and did not succeed during
// this command. Without the warning, all commands would stop working without notice when the client expires. If the
// renewal is overdue, addClientExpiryWarning closes s to wait for the renewal.
func (e *env) addClientExpiryWarning(s *session.Session, v *cluster.Health) {
	now := time.Now()
	if s.Operator == nil {
		return
	}
	until, overdue := homedir.ClientExpiry(s.Operator, now)
	if !overdue {
		return
	}
	s.Close() // Close waits for a renewal in progress
	if home, err := e.home(); err == nil {
		if reloaded, err := home.LoadClient(now); err == nil {
			until, overdue = homedir.ClientExpiry(reloaded, now)
			reloaded.Key.Destroy()
		}
	}
	if overdue {
		warning := doctor.NewStatusFinding(problem.ClientEnds.New(s.Operator.Name, term.FormatDate(until)))
		if fix := homedir.RenewLaptopHint(s.Operator); fix != nil {
			warning.Fix = fix
		}
		v.Warnings = append(v.Warnings, warning)
	}
}
