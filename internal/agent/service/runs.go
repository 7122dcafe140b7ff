package service

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// maxListedRuns is the default and maximum number of listed runs. With 128 KiB of output per run, the response
// fits into the 4 MiB that a client accepts.
const maxListedRuns = link.DefaultRuns

// ListRuns lists the latest handler runs, newest first.
func (s *service) ListRuns(_ context.Context, req *secgossipv1.ListRunsRequest) (*secgossipv1.ListRunsResponse, error) {
	return listRuns(s.Runner, req)
}

// AnswerRunsQuery returns the response to rpcauth.RunsQuery. It contains the same runs as ListRuns,
// with shortened output. It omits command lines, because the response passes through another host.
func AnswerRunsQuery(runner Runner, payload []byte) ([]byte, error) {
	req, err := question.ParseRuns(payload)
	if err != nil {
		return nil, err
	}
	answer, err := listRuns(runner, req)
	if err != nil {
		return nil, err
	}
	shortenRuns(answer.GetRuns())
	for _, run := range slices.Concat(answer.GetRuns(), answer.GetRunning()) {
		run.Program = handler.HideCommandLine(run.GetProgram())
	}
	return proto.Marshal(answer)
}

func shortenRuns(runs []*secgossipv1.Run) {
	for _, run := range runs {
		run.Stdout, run.StdoutOmitted = shortenOutput(run.GetStdout(), run.GetStdoutOmitted())
		run.Stderr, run.StderrOmitted = shortenOutput(run.GetStderr(), run.GetStderrOmitted())
	}
}

// maxQueryOutput limits stdout and stderr of each run in AnswerRunsQuery, in bytes, so that 20 finished and 20
// active runs fit into a query response of 1 MiB.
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
	if req.GetWithJobs() {
		status, err := runner.Status()
		if err != nil {
			return nil, runnerUnavailableError(err)
		}
		out.JobList = listJobs(status.Handlers)
	}
	if len(ask.EventID) > link.MaxName || req.GetHandler() >= link.MaxHandlers {
		return out, nil // there is no such event or handler
	}
	if req.Handler != nil {
		ask.Handler = int(req.GetHandler())
	}
	// The active runs are read first, so that a run that finishes meanwhile is not missed.
	if req.GetWithRunning() {
		running, err := runner.ListRuns(&link.RunsRequest{
			Limit: ask.Limit, EventID: ask.EventID, Handler: ask.Handler, IsActive: true,
		})
		if err != nil {
			return nil, runnerUnavailableError(err)
		}
		shortenRuns(running)
		out.Running = running
	}
	runs, err := runner.ListRuns(ask)
	if err != nil {
		return nil, runnerUnavailableError(err)
	}
	out.Runs = runs
	out.Running = slices.DeleteFunc(out.Running, func(run *secgossipv1.Run) bool { return containsRun(runs, run) })
	return out, nil
}

func containsRun(runs []*secgossipv1.Run, run *secgossipv1.Run) bool {
	return slices.ContainsFunc(runs, func(other *secgossipv1.Run) bool {
		return other.GetHandler() == run.GetHandler() && other.GetEventId() == run.GetEventId() &&
			proto.Equal(other.GetBegin(), run.GetBegin())
	})
}
