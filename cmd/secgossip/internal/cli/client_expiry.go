package cli

import (
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// warnOfClientEnd warns once per command if the client expires soon, so that the log of a CI job shows the
// expiry. It also warns if a renewal is due, because a CI job may discard the renewed files.
func (e *Env) warnOfClientEnd(c *homedir.Client, now time.Time) {
	isEnding, isRenewable := homedir.IsClientEnding(c, now)
	if !isEnding || e.hasWarnedOfEnd {
		return
	}
	e.hasWarnedOfEnd = true
	end, _ := homedir.ClientExpiry(c, now)
	advice := "It cannot be renewed. To replace it"
	if isRenewable {
		advice = "It is renewed when you use it, but stored copies such as CI secrets are not. To replace a copy"
	}
	left := term.FormatRemaining(end.Sub(now).Truncate(time.Second))
	e.Warn("client {} expires in {}, at {}. {}, run {} on the laptop or a keeper",
		c.Name, left, scalar.FormatDate(end), advice, problem.SecretCommand)
}
