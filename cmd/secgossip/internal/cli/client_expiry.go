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
	advice := problem.Do("It does not renew itself. To extend a person's access, its inviter can run {} with one of "+
		"its grants. To replace a CI secret, run {} on the laptop or a keeper",
		problem.OnKeeper("secgossip invite client {1} --again --grant GRANT --life 30d", c.Name), problem.SecretCommand)
	if isRenewable {
		advice = problem.Do("It is renewed when you use it, but stored copies such as CI secrets are not. "+
			"To replace a copy, run {} on the laptop or a keeper", problem.SecretCommand)
	}
	left := term.FormatRemaining(end.Sub(now).Truncate(time.Second))
	e.Warn("client {} expires in {}, at {}. {}", c.Name, left, scalar.FormatDate(end), advice)
}

// warnOfEvictedKeeper warns if the command has begun with the token of an evicted keeper. A client that saves its
// renewal gets this warning once, and a CI job gets it in each run. Call it after the command, because the client
// learns of the eviction from its agent.
func (e *Env) warnOfEvictedKeeper() {
	if e.remoteClient == nil {
		return
	}
	if keeper, isEvicted := homedir.FindEvictedKeeper(e.remoteClient); isEvicted {
		e.Warn("client {} has used a token from the evicted keeper {}. The token is renewed when you use it, "+
			"but stored copies such as CI secrets are not, and new keepers refuse them. "+
			"To replace a copy, run {} on the laptop or a keeper", e.remoteClient.Name, keeper, problem.SecretCommand)
	}
}
