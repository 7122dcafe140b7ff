package eventcmd

import (
	"context"
	"slices"
	"sync"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// maxCheckedNames limits the names for which `event --stdin` asks the hosts, because the input may have endless names.
const maxCheckedNames = 16

// nameChecker asks in the background whether the events of `event --stdin` will find their jobs.
type nameChecker struct {
	session  *session.Session
	request  rpcauth.EventRequest // the filters
	names    []string             // the names that were checked
	warnings chan problem.Fix     // has room for one warning for each name
	running  sync.WaitGroup
}

func newNameChecker(s *session.Session, req rpcauth.EventRequest) *nameChecker {
	return &nameChecker{session: s, request: req, warnings: make(chan problem.Fix, maxCheckedNames)}
}

// startCheck starts the check of a new name, and returns at once.
func (c *nameChecker) startCheck(ctx context.Context, name string) {
	if len(c.names) == maxCheckedNames || slices.Contains(c.names, name) {
		return
	}
	c.names = append(c.names, name)
	c.running.Go(func() {
		q := question.Report{Name: name, NeedsProgress: true, Nodes: c.request.Nodes, Tags: c.request.Tags}
		answers, err := question.Ask(ctx, c.session.SendQuestion, q)
		if err != nil {
			return // the line reports its own error, and the events need no check
		}
		if warning := describeUnservedName(name, answers); warning != nil {
			c.warnings <- warning
		}
	})
}

// finishChecks waits for all checks, and closes c.warnings.
func (c *nameChecker) finishChecks() {
	c.running.Wait()
	close(c.warnings)
}

// describeUnservedName returns a warning if a selected host is down, or if no host has a job for a name.
func describeUnservedName(name string, answers question.Answers[*secgossipv1.RunReport]) problem.Fix {
	hasJob := len(answers.Outdated) > 0 // such a host runs its jobs, but cannot list them
	for _, report := range answers.ByHost {
		hasJob = hasJob || !verdict.LacksEventHandler(report.GetValue())
	}
	down := slices.DeleteFunc(answers.Silent, func(node string) bool { return slices.Contains(answers.Outdated, node) })
	name = term.SafeText(name)
	switch {
	case len(down) > 0 && !hasJob && len(answers.ByHost) > 0:
		return problem.Do("no live host has a job for {}, and these hosts are down or unknown: {}",
			name, term.JoinHosts(down))
	case len(down) > 0:
		return problem.Do("these hosts are down or unknown, and run {} only if they are back before its events "+
			"expire: {}", name, term.JoinHosts(down))
	case !hasJob && len(answers.ByHost) > 0:
		return problem.Do("no host has a job for {}", name)
	}
	return nil
}
