package eventcmd

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// blockedPollInterval is how often `event --wait=done` looks for handlers that cannot run.
const blockedPollInterval = time.Second

// awaitedStates lists the states of a host that has an event but no result.
var awaitedStates = []verdict.State{verdict.Received, verdict.Running, verdict.Failing, verdict.Blocked}

// awaitedHosts is the set of live hosts in awaitedStates. It is safe for concurrent use.
type awaitedHosts struct {
	mu    sync.Mutex
	names map[string]bool
}

func (a *awaitedHosts) setAwaited(node string, isAwaited bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.names[node] = isAwaited
}

func (a *awaitedHosts) isAwaited(node string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.names[node]
}

// reportBlockedHandlers prints why awaited hosts cannot give a result, until stop is called. It prints nothing if the
// client may not list problems, so that the agent logs no refusals.
func reportBlockedHandlers(
	ctx context.Context, e *cli.Env, s *session.Session, wait eventWait, progress *term.Progress, hosts *awaitedHosts,
) (stop func()) {
	if !wait.isForHandlers || !s.IsGranted(rpcauth.MembersRead) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		isPrinted := make(map[string]bool)
		for retry.Sleep(ctx, blockedPollInterval) {
			for _, p := range cluster.ListBlockingProblems(ctx, s) {
				if !isPrinted[p.GetWhat()] && slices.ContainsFunc(p.GetNodes(), hosts.isAwaited) {
					isPrinted[p.GetWhat()] = true
					next := e.LocalizeHint(problem.ParseAgentFix(p.GetNext(), p.GetCommands()))
					next = problem.FormatSuggestion(p.GetNodes(), next)
					progress.ShowNote("secgossip: " + term.SafeText(p.GetWhat()) + "\n  hint: " + term.SafeText(next))
				}
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// warnOfMissedRoot names the repair of each keeper that has missed a new root key, because clients refuse its results.
func warnOfMissedRoot(ctx context.Context, e *cli.Env, s *session.Session) {
	if !s.IsGranted(rpcauth.MembersRead) || !s.Operator.Trust.IsRootReplaced() {
		return
	}
	for _, p := range cluster.ListBlockingProblems(ctx, s) {
		if p.GetCode() != problem.RootMissed.Code {
			continue
		}
		for _, node := range p.GetNodes() {
			missed := problem.RootMissed.New(term.SafeText(node))
			e.Warn("{}; {}", missed.What, problem.FixOf(&missed))
		}
	}
}
