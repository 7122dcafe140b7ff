package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// ListProblems returns the problems of the cluster. The commands, the web page, the metrics and the alerts
// all use this list.
func (s *service) ListProblems(
	context.Context, *secgossipv1.ListProblemsRequest,
) (*secgossipv1.ListProblemsResponse, error) {
	_, _ = s.Runner.Status() // the runner reads its files, so that their problems are current
	out := new(secgossipv1.ListProblemsResponse)
	for _, p := range s.Node.ListProblems() {
		out.Problems = append(out.Problems, &secgossipv1.Problem{
			Code: p.Code, Nodes: p.Nodes, What: p.String(), Cause: p.Cause, Next: p.Step(),
			Severity: string(p.Severity), Since: timestamppb.New(p.Since), Unanswered: p.Unanswered,
			Kind:     string(cmp.Or(p.Kind, problem.Other)),
			Commands: p.Commands,
		})
	}
	return out, nil
}

// newRefusal returns the RPC error for err. If err is a declared problem, a detail of the error carries its code.
func newRefusal(status connect.Code, err error) error {
	refusal := connect.NewError(status, err.Error())
	if found, ok := errors.AsType[*problem.Problem](err); ok && found.Code != problem.Failed.Code {
		detail, _ := connectproto.NewErrorDetail(&secgossipv1.Problem{Code: found.Code}) // WithDetail ignores nil
		return refusal.WithDetail(detail)
	}
	return refusal
}

// newKeeperError returns the RPC error for err. If this host could not write its keyring, revocations or invitations,
// the error names the host, because a client with several agents has not chosen it. The error then has the code of
// problem.FilesUnwritable.
func (s *service) newKeeperError(status connect.Code, err error) error {
	if isUnwritten(err) {
		err = problem.FilesUnwritable.Wrap(fmt.Errorf("keeper %s: %w", s.Node.Name(), err), "")
	}
	return newRefusal(status, err)
}

// isUnwritten reports whether err means that the keyring, the revocations or the invitations could not be written.
func isUnwritten(err error) bool {
	found, ok := errors.AsType[*problem.Problem](err)
	return errors.Is(err, secgossip.ErrUnwritten) || (ok && found.Code == problem.FilesUnwritable.Code)
}

// newNameRefusal returns the RPC error for an invitation with a name that the member holder already has.
func newNameRefusal(holder secgossip.Member, reason string) error {
	declared := problem.NameTaken
	switch {
	case holder.Status.IsLive():
		declared = problem.NameAlive
	case holder.Keeper:
		declared = problem.NameOfKeeper
	}
	return newRefusal(connect.CodeAlreadyExists, declared.Explain(errors.New(reason)))
}

// newValueRefusal returns the RPC error for a value that was not set. On a node that is not a keeper, the
// error gets the code of problem.NoKeeper.
func (s *service) newValueRefusal(err error) error {
	if self, _ := s.Node.Member(string(s.Node.Name())); !self.Keeper {
		err = problem.NoKeeper.Explain(err)
	}
	return newRefusal(connect.CodeFailedPrecondition, err)
}
