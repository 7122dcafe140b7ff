package service

import (
	"context"
	"errors"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// RewritePaths returns an interceptor that applies a rewrite function to all response texts that may contain
// file paths. These are errors, info values, problems and log lines.
func RewritePaths(words func(string) string) connect.ServerInterceptor {
	return func(next connect.ServerFunc) connect.ServerFunc {
		return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
			err := next(ctx, spec, rewritingStream{stream, words})
			if refusal, ok := errors.AsType[*connect.Error](err); ok {
				rewritten := connect.NewError(refusal.Code(), words(refusal.Message()))
				for _, detail := range refusal.Details() {
					rewritten = rewritten.WithDetail(detail)
				}
				return rewritten
			}
			return err
		}
	}
}

// rewritingStream is a server stream that applies rewrite to the texts of each response.
type rewritingStream struct {
	connect.ServerStream
	rewrite func(string) string
}

func (s rewritingStream) Send(message any) error {
	switch m := message.(type) {
	case *secgossipv1.GetInfoResponse:
		for _, section := range m.GetSections() {
			values := make(map[string]string, len(section.GetValues()))
			for name, value := range section.GetValues() {
				values[s.rewrite(name)] = s.rewrite(value)
			}
			section.Values = values
		}
	case *secgossipv1.ListProblemsResponse:
		for _, p := range m.GetProblems() {
			p.What, p.Cause, p.Next = s.rewrite(p.GetWhat()), s.rewrite(p.GetCause()), s.rewrite(p.GetNext())
		}
	case *secgossipv1.StreamLogsResponse:
		for i, line := range m.GetLines() {
			m.Lines[i] = s.rewrite(line)
		}
	}
	return s.ServerStream.Send(message)
}
