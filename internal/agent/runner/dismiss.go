package runner

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// maxDismissCalls limits the concurrent searches of all records.
const maxDismissCalls = 16

// dismissWarnings answers link.DismissRequest. A replay does no harm, because its Lamport time precedes each later
// event.
func (r *Runner) dismissWarnings(_ context.Context, m *link.DismissRequest) ([]byte, error) {
	q, err := r.verifier.signatures.VerifyQuery(m.Raw, r.verifier.now())
	if err != nil {
		return nil, err
	}
	if q.Name != rpcauth.DismissQuery {
		return nil, fmt.Errorf("query %q does not ask for a dismissal", q.Name)
	}
	if !q.For(r.publicIdentity.Name, nil) {
		return nil, errOtherTarget
	}
	req, err := parseStopRequest(q)
	if err != nil {
		return nil, err
	}
	list, err := r.engine.Dismiss(req)
	if err != nil {
		return nil, fmt.Errorf("cannot store the dismissal, so a restart would undo it: %w", err)
	}
	r.reportFirstRefusal(q, list, "not dismissed")
	report, rd := &secgossipv1.RunReport{Name: req.Name}, r.newReader(q.Token)
	addRuns(report, list, rd)
	if req.EventID == "" {
		report.ValueWarnings = r.listWarnedValues(list.Jobs, rd)
	}
	return proto.Marshal(report)
}

// listWarnedValues returns the values of these jobs that cause a warning. No dismissal ends it, because the host would
// still differ from the value.
func (r *Runner) listWarnedValues(jobs []handler.Spec, rd reader) (names []string) {
	for _, value := range r.listValueStates() {
		follows := func(job handler.Spec) bool { return job.Matches(value.event) }
		if !slices.ContainsFunc(jobs, follows) || !rd.mayReadName(value.event.Name) {
			continue
		}
		if found, exists := r.findValueProblem(value); exists && found.Severity != problem.Advice {
			names = append(names, value.event.Name)
		}
	}
	return names
}
