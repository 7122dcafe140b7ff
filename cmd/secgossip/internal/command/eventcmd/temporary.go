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

// noteVanishedHosts prints the temporary hosts that the wait for an event or a value has skipped.
func noteVanishedHosts(ctx context.Context, e *cli.Env, s *session.Session, name string) {
	prepareVanishedNote(ctx, e, s, name)()
}

// prepareVanishedNote returns a function that works like noteVanishedHosts. It fetches the hosts in the background,
// which saves a round trip after a short wait. Closing the session ends that call.
func prepareVanishedNote(ctx context.Context, e *cli.Env, s *session.Session, name string) (printNote func()) {
	if s.Operator == nil {
		return func() {} // a wait on the host socket covers only this host
	}
	var listed *secgossipv1.ListValuesResponse
	fetch := func() { // an error only omits the note
		listed, _ = rpc.CallWithTimeout(ctx, s.Timeout, s.ListValues, &secgossipv1.ListValuesRequest{Name: name})
	}
	var early sync.WaitGroup
	early.Go(fetch)
	begun := time.Now()
	return func() {
		isOld := time.Since(begun) > maxVanishedAge
		early.Wait()
		if isOld {
			fetch()
		}
		if names := listed.GetVanishedNodes(); len(names) > 0 {
			e.Warn(console.VanishedText(names))
		}
	}
}
