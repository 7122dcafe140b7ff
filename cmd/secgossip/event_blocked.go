package main

import (
	"context"
	"slices"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// blockedPollInterval is how often `event --wait=done` looks for handlers that cannot run.
const blockedPollInterval = time.Second

// reportBlockedHandlers prints why handlers cannot run on the hosts that have an event but no result, until stop
// is called. It prints nothing if the client may not list problems, so that the agent logs no refusals.
func (e *env) reportBlockedHandlers(ctx context.Context, s *session, wait eventWait, progress *progress) (stop func()) {
	if !wait.isForHandlers || !s.isGranted(rpcauth.MembersRead) {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		isPrinted := make(map[string]bool)
		for retry.Sleep(ctx, blockedPollInterval) {
			for _, p := range s.listDegradedHandlerProblems(ctx) {
				isAwaited := func(node string) bool { return progress.hasState(safeText(node), "has it") }
				if !isPrinted[p.GetWhat()] && slices.ContainsFunc(p.GetNodes(), isAwaited) {
					isPrinted[p.GetWhat()] = true
					next := e.localizeHint(problem.ParseAgentFix(p.GetNext(), p.GetCommands()))
					progress.showNote("secgossip: " + safeText(p.GetWhat()) + "\n  next: " + safeText(next))
				}
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// listDegradedHandlerProblems returns the problems of handlers that cannot run. Each problem names its hosts. The list
// is empty if a call fails, because the wait itself reports a lost agent.
func (s *session) listDegradedHandlerProblems(ctx context.Context) (blocked []*secgossipv1.Problem) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	answer, _ := s.ListProblems(ctx, new(secgossipv1.ListProblemsRequest))
	for _, p := range answer.GetProblems() {
		if codeOf(p) != problem.HandlerCannotRun.Code {
			continue
		}
		if len(p.GetNodes()) == 0 { // the problem is on the agent's own host
			info, _ := s.GetInfo(ctx, new(secgossipv1.GetInfoRequest))
			name := info.GetSections()["agent"].GetValues()["name"]
			p.Nodes, p.What = []string{name}, name+": "+p.GetWhat()
		}
		blocked = append(blocked, p)
	}
	return blocked
}
