package question

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// HoldTimeout is the timeout of an rpcauth.WaitQuery. The client then asks again.
const HoldTimeout = 3 * time.Minute

// Report asks for the states of events, and for the output, the progress or the runs of a name. Without any of these,
// it asks only for a sign of life.
type Report struct {
	Nodes []string // empty means all hosts
	Tags  []rpcauth.TagFilter

	// These fields become those of secgossipv1.RunQuestion.
	IDs                                                 []outcome.ID
	Name                                                string
	ValueNumber                                         uint64
	Offsets                                             []*secgossipv1.OutputOffset
	NeedsTargets, NeedsOutput, NeedsProgress, NeedsRuns bool
	IsLatest                                            bool

	// IsHeld makes each host delay its answer until its jobs for the first event, or else for the value, have ended.
	// Meanwhile the host replies with reply.Running, or with reply.Busy until it can start them for the value.
	IsHeld bool

	// NeedsAck distinguishes a host that cannot answer from a host that is down.
	NeedsAck bool

	Timeout time.Duration // zero means DefaultTimeout, or listTimeout with NeedsRuns; ignored with IsHeld
}

// Request implements Question. If the name has invalid UTF-8, the result is a query that cannot be signed.
func (r Report) Request() rpcauth.QueryRequest {
	asked := &secgossipv1.RunQuestion{
		Name: r.Name, ValueNumber: r.ValueNumber, Offsets: r.Offsets,
		Targets: r.NeedsTargets, Output: r.NeedsOutput, Progress: r.NeedsProgress,
		Runs: r.NeedsRuns, Latest: r.IsLatest,
	}
	for _, id := range r.IDs {
		asked.Events = append(asked.Events, id[:])
	}
	payload, err := proto.Marshal(asked)
	if err != nil {
		return rpcauth.QueryRequest{}
	}
	req := rpcauth.QueryRequest{
		Name: rpcauth.ReportQuery, Payload: payload, Nodes: r.Nodes, Tags: r.Tags, Ack: r.NeedsAck,
		Timeout: cmp.Or(r.Timeout, DefaultTimeout),
	}
	switch {
	case r.IsHeld:
		req.Name = rpcauth.WaitQuery
		req.Timeout = HoldTimeout
	case r.NeedsRuns:
		req.Timeout = cmp.Or(r.Timeout, listTimeout)
	}
	return req
}

// ParseAnswer implements Question. It refuses a report that does not match the question, because nearly any bytes are a
// valid message, and a missing part would count as a missing job.
func (r Report) ParseAnswer(payload []byte) (*secgossipv1.RunReport, error) {
	report := new(secgossipv1.RunReport)
	if err := proto.Unmarshal(payload, report); err != nil {
		return nil, err
	}
	hasProgress := report.GetValue() != nil
	if report.GetName() != r.Name || len(report.GetEvents()) != len(r.IDs) || hasProgress != r.NeedsProgress {
		return nil, errors.New("the report belongs to another question")
	}
	if len(report.GetRuns()) > outcome.MaxListedRuns {
		return nil, errors.New("the report has too many runs")
	}
	return report, nil
}

// ParseReport returns the question in the payload of an rpcauth.ReportQuery or an rpcauth.WaitQuery.
func ParseReport(payload []byte) (*secgossipv1.RunQuestion, error) {
	asked := new(secgossipv1.RunQuestion)
	if err := proto.Unmarshal(payload, asked); err != nil {
		return nil, err
	}
	hasWrongSize := func(id []byte) bool { return len(id) != len(outcome.ID{}) }
	if len(asked.GetEvents()) > outcome.MaxEvents || slices.ContainsFunc(asked.GetEvents(), hasWrongSize) {
		return nil, fmt.Errorf("a question must have at most %d ids of %d bytes", outcome.MaxEvents, len(outcome.ID{}))
	}
	if err := checkName(asked); err != nil {
		return nil, err
	}
	return asked, nil
}

// checkName returns an error if a question lacks a name that it needs, because no grant was checked then. Only a list
// of runs may be for the name of a job.
func checkName(asked *secgossipv1.RunQuestion) error {
	isOnlyList := asked.GetRuns() && !asked.GetProgress() && !asked.GetOutput()
	switch name := asked.GetName(); {
	case isOnlyList && name == outcome.AllJobs:
		return nil
	case isOnlyList:
		return outcome.JobSelector{Name: name}.Check()
	case name != "" || asked.GetProgress() || asked.GetRuns():
		return rpcauth.CheckEventName(name)
	}
	return nil
}

// IsReport reports whether a query has a RunQuestion as its payload.
func IsReport(name string) bool { return name == rpcauth.ReportQuery || name == rpcauth.WaitQuery }
