package service

import (
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// Runner calls the runner, the process that runs the handlers.
type Runner interface {
	// Status returns the status of the runner. After an error, it returns the previous status with the error.
	Status() (*link.Report, error)
	ListRuns(*link.RunsRequest) ([]*secgossipv1.Run, error)
	ValueProgress(name string) (*secgossipv1.ValueProgress, error)
	Reload(context.Context) (*secgossipv1.ReloadResponse, error)
	Invite(ctx context.Context, invitation []byte) error
	Invitations() []link.Invitation
	InvitationUses(ctx context.Context, id string) (link.InvitationUses, error)
	TokenBegin(ctx context.Context, name string) (int64, error)
	LatestTokens(ctx context.Context) (enrollments.List, error)
}

// ListHandlers lists the handlers and their status.
func (s *service) ListHandlers(
	context.Context, *secgossipv1.ListHandlersRequest,
) (*secgossipv1.ListHandlersResponse, error) {
	answer, err := s.Runner.Status()
	if err != nil {
		return nil, runnerUnavailableError(err)
	}
	out := &secgossipv1.ListHandlersResponse{Restart: answer.Restart}
	for _, h := range answer.Handlers {
		out.Handlers = append(out.Handlers, h.Record)
	}
	for _, file := range answer.UnusedFiles {
		if !file.MayBeIntended {
			out.UnusedFiles = append(out.UnusedFiles, file.Record)
		}
	}
	return out, nil
}

// runnerUnavailableError returns the RPC error for a failed request to the runner.
func runnerUnavailableError(err error) error {
	return connect.NewError(connect.CodeUnavailable, err.Error())
}

// maxListedRuns is the default and maximum number of listed runs. With 128 KiB of output per run, the response
// fits into the 4 MiB that a client accepts.
const maxListedRuns = link.DefaultRuns

// ListRuns lists the latest handler runs, newest first.
func (s *service) ListRuns(_ context.Context, req *secgossipv1.ListRunsRequest) (*secgossipv1.ListRunsResponse, error) {
	return listRuns(s.Runner, req)
}

// AnswerRunsQuery returns the response to rpcauth.RunsQuery. It contains the same runs as ListRuns,
// with shortened output.
func AnswerRunsQuery(runner Runner, payload []byte) ([]byte, error) {
	req, err := question.ParseRuns(payload)
	if err != nil {
		return nil, err
	}
	answer, err := listRuns(runner, req)
	if err != nil {
		return nil, err
	}
	for _, run := range answer.GetRuns() {
		run.Stdout, run.StdoutOmitted = shortenOutput(run.GetStdout(), run.GetStdoutOmitted())
		run.Stderr, run.StderrOmitted = shortenOutput(run.GetStderr(), run.GetStderrOmitted())
	}
	return proto.Marshal(answer)
}

// maxQueryOutput limits stdout and stderr of each run in AnswerRunsQuery, in bytes, so that 20 runs fit into a
// query response of 1 MiB.
const maxQueryOutput = 8 << 10

// shortenOutput cuts output to maxQueryOutput bytes by removing its middle. It adds the number of removed
// bytes to omitted.
func shortenOutput(output []byte, omitted uint64) ([]byte, uint64) {
	more := len(output) - maxQueryOutput
	if more <= 0 {
		return output, omitted
	}
	return slices.Concat(output[:maxQueryOutput/2], output[len(output)-maxQueryOutput/2:]), omitted + uint64(more)
}

func listRuns(runner Runner, req *secgossipv1.ListRunsRequest) (*secgossipv1.ListRunsResponse, error) {
	ask := &link.RunsRequest{
		Limit:   int(min(req.GetLimit(), maxListedRuns)),
		EventID: req.GetEventId(), Handler: -1, IsFailing: req.GetFailing(),
	}
	if ask.Limit == 0 {
		ask.Limit = maxListedRuns
	}
	out := new(secgossipv1.ListRunsResponse)
	if len(ask.EventID) > link.MaxName || req.GetHandler() >= link.MaxHandlers {
		return out, nil // there is no such event or handler
	}
	if req.Handler != nil {
		ask.Handler = int(req.GetHandler())
	}
	runs, err := runner.ListRuns(ask)
	if err != nil {
		return nil, runnerUnavailableError(err)
	}
	out.Runs = runs
	return out, nil
}

// Reload asks the runner to reload the agent's settings and identity, and returns the changes.
func (s *service) Reload(ctx context.Context, _ *secgossipv1.ReloadRequest) (*secgossipv1.ReloadResponse, error) {
	changes, err := s.Runner.Reload(ctx)
	if refusal, ok := errors.AsType[*link.Error](err); ok && !refusal.IsBusy {
		return nil, connect.NewError(connect.CodeFailedPrecondition, refusal.Text)
	}
	if err != nil {
		return nil, runnerUnavailableError(err)
	}
	if report, err := s.Runner.Status(); err == nil {
		changes.Notes = report.Advice
	}
	return changes, nil
}
