package service

import (
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
)

// Runner calls the runner, the process that runs the handlers.
type Runner interface {
	// Status returns the status of the runner. After an error, it returns the previous status with the error.
	Status() (*link.Report, error)
	ListRuns(*link.RunsRequest) ([]*secgossipv1.Run, error)
	ValueProgress(name string) (*secgossipv1.RunReport, error)
	Reload(context.Context) (*secgossipv1.ReloadResponse, error)
	Invite(ctx context.Context, invitation []byte) error
	Invitations() []link.Invitation
	InvitationUses(ctx context.Context, id string) (link.InvitationUses, error)
	TokenBegin(ctx context.Context, name string) (int64, error)
	LatestTokens(ctx context.Context) (enrollments.List, error)
	TokenTerms(ctx context.Context) ([]link.TokenTerm, error)
}

// ListHandlers lists the handlers and their status.
func (s *service) ListHandlers(
	context.Context, *secgossipv1.ListHandlersRequest,
) (*secgossipv1.ListHandlersResponse, error) {
	answer, err := s.Runner.Status()
	if err != nil {
		return nil, runnerUnavailableError(err)
	}
	out := &secgossipv1.ListHandlersResponse{Handlers: answer.Handlers, Restart: answer.Restart}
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

// listJobs returns the jobs of this host. It omits programs and command lines, because they may contain secrets.
func listJobs(handlers []*secgossipv1.Handler) *secgossipv1.JobList {
	list := new(secgossipv1.JobList)
	for _, h := range handlers {
		job := &secgossipv1.Job{
			Filters: h.GetFilters(), User: h.GetUser(),
			Action: h.GetAction(), Argument: h.GetArgument(),
		}
		// The record of a handler without a name has the spec as its name, and the spec contains the command line.
		if !strings.Contains(h.GetName(), "=") {
			job.Name = h.GetName()
		}
		list.Jobs = append(list.Jobs, job)
	}
	return list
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
