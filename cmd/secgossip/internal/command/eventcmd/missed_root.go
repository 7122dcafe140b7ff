package eventcmd

import (
	"context"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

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
