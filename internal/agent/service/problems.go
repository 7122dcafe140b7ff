package service

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/secgossip"
)

// ListProblems returns the problems of the cluster. The commands, the web page, the metrics and the alerts
// all use this list.
func (s *service) ListProblems(context.Context, *secgossipv1.ListProblemsRequest) (*secgossipv1.ListProblemsResponse, error) {
	out := new(secgossipv1.ListProblemsResponse)
	for _, p := range s.Node.ListProblems() {
		out.Problems = append(out.Problems, &secgossipv1.Problem{
			Code: p.Code, Nodes: p.Nodes, What: p.String(), Cause: p.Cause, Next: p.Step(),
			Severity: string(p.Severity), Since: timestamppb.New(p.Since), Unanswered: p.Unanswered,
			Kind:     string(cmp.Or(p.Kind, secgossip.KindOther)),
			Commands: p.Commands,
		})
	}
	return out, nil
}
