package eventcmd

import (
	"context"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/rpc"
)

// maxVanishedAge is how long a list of vanished hosts counts as current.
const maxVanishedAge = 3 * time.Second

// absentHosts is the agent's list of the hosts that a wait does not cover.
type absentHosts struct {
	fetch   func() *secgossipv1.ListValuesResponse // returns nil after an error, which only omits a note
	atStart func() *secgossipv1.ListValuesResponse
	begunAt time.Time
}

// fetchAbsentHosts fetches the hosts in the background, which saves a round trip after a short wait. Closing the
// session ends that call.
func fetchAbsentHosts(ctx context.Context, s *session.Session, name string) absentHosts {
	fetch := func() *secgossipv1.ListValuesResponse {
		if s.Operator == nil {
			return nil // a wait on the host socket covers only this host
		}
		listed, _ := rpc.CallWithTimeout(ctx, s.Timeout, s.ListValues, &secgossipv1.ListValuesRequest{Name: name})
		return listed
	}
	hosts := absentHosts{fetch: fetch, atStart: sync.OnceValue(fetch), begunAt: time.Now()}
	go hosts.atStart()
	return hosts
}

// listDownAtStart returns the hosts that were down when the wait began.
func (a absentHosts) listDownAtStart() []string { return a.atStart().GetAbsentNodes() }

// noteVanished prints the temporary hosts that the wait has skipped.
func (a absentHosts) noteVanished(e *cli.Env) {
	list := a.atStart
	if time.Since(a.begunAt) > maxVanishedAge {
		list = a.fetch
	}
	if names := list().GetVanishedNodes(); len(names) > 0 {
		e.Warn(console.VanishedText(names))
	}
}
