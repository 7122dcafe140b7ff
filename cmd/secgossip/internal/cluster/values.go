package cluster

import (
	"context"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// explanationTimeout is how long hosts have to explain a missing handler. A healthy host needs milliseconds.
const explanationTimeout = time.Second

// AskAboutName passes the answers to a question.Value to take, until take returns false. The grant for an event
// allows this query. It ignores errors, because the answers only improve a message.
func AskAboutName(
	ctx context.Context, s *session.Session, name string, take func(string, *secgossipv1.ValueProgress) bool,
) {
	_, _ = question.AskUntil(ctx, s.SendQuestion, question.Value{Name: name, Timeout: explanationTimeout},
		func(node string, answer *secgossipv1.ValueProgress) bool { return !take(node, answer) })
}

// OutputTimeout is how long hosts have to send their output. A healthy host needs milliseconds.
const OutputTimeout = 2 * time.Second

// AskForOutput returns the latest runs of a host for a name, or nil if the host does not answer.
func AskForOutput(ctx context.Context, s *session.Session, name, node string) []*secgossipv1.RunOutput {
	asked, _ := question.Ask(ctx, s.SendQuestion,
		question.Report{Name: name, Nodes: []string{node}, NeedsOutput: true, Timeout: OutputTimeout})
	return asked.ByHost[node].GetOutput()
}

// MayHaveOldValues reports whether the agent has not compared its values with a keeper since it started.
func MayHaveOldValues(ctx context.Context, s *session.Session, name string) bool {
	listed, _ := rpc.CallWithTimeout(ctx, s.Timeout, s.ListValues, &secgossipv1.ListValuesRequest{Name: name})
	return listed.GetStarting() // false after an error, because the result only refines a message
}

// AwaitCurrentValue returns the value of a name. If the agent has just started, it first waits until the agent has
// compared its values with a keeper, because a new host lacks the value and a returning host may have an old value.
func AwaitCurrentValue(
	ctx context.Context, s *session.Session, name string, deadline time.Time,
) (*secgossipv1.Value, error) {
	for isFirst := true; time.Now().Before(deadline); isFirst = false {
		listed, err := rpc.CallWithTimeout(ctx, s.Timeout, s.ListValues, &secgossipv1.ListValuesRequest{Name: name})
		if err == nil && !listed.GetStarting() || err != nil && isFirst || !retry.Sleep(ctx, WaitPollInterval) {
			break
		}
	}
	return s.Get(ctx, name)
}
