package via

import (
	"context"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/secgossip"
)

// joinTimeout limits the wait for the members of an agent that has just started.
const joinTimeout = 15 * time.Second

// connectAgent returns a session with the agent of a home, through its socket.
func connectAgent(home homedir.Home) *session.Session {
	dir, _ := settings.StateDirOf(home) // after an error, each call fails
	agent := client.OpenSocket(dir.Socket())
	agent.Timeout = joinTimeout
	return &session.Session{Client: agent, Addr: dir.Socket()}
}

// AwaitJoin waits until the agent of a home has met its members, and returns the number of live members. A node that is
// alone has joined only if it has no address to join, or if all its members are gone. AwaitJoin returns an error
// only if it may not call the agent.
func AwaitJoin(ctx context.Context, home homedir.Home) (live int, hasJoined bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	agent, isFirst := connectAgent(home), !settings.HasJoinTargets(home)
	defer agent.Close()
	for {
		if err := session.CheckSocketAccess(agent.Addr); err != nil {
			return 0, false, err
		}
		if listed, err := agent.ListMembers(ctx, new(secgossipv1.ListMembersRequest)); err == nil {
			count, gone := make(map[secgossip.State]int), 0
			for _, m := range listed.GetMembers() {
				count[secgossip.State(m.GetState())]++
				if !cluster.MemberOf(m).IsExpected() {
					gone++
				}
			}
			live = count[secgossip.State(secgossip.StatusAlive)]
			isLast := gone == len(listed.GetMembers())-1 && (isFirst || gone > 0)
			hasJoined = live > 1 || isLast
			if hasJoined && count[secgossip.StateUnseen] == 0 {
				return live, true, nil
			}
		}
		if !retry.Sleep(ctx, cluster.WaitPollInterval) {
			return live, hasJoined, nil
		}
	}
}
