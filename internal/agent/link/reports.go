package link

import (
	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file declares the calls for the results of runs.

// OutcomesRequest asks for the outcomes of events.
type OutcomesRequest struct {
	returns[[]OutcomeResult]
	Events []outcome.ID
}

func (r *OutcomesRequest) isValid() bool { return len(r.Events) <= outcome.MaxIDs }

// OutcomeResult is the result for one event of an OutcomesRequest.
type OutcomeResult struct {
	Outcome   outcome.Outcome // unknown without a record
	HasRecord bool
}

// TargetsRequest asks for the filters of an event. It fails if the runner has no record of them.
type TargetsRequest struct {
	returns[outcome.Targets]
	Event outcome.ID
}

// BlockedRequest asks whether an event waits only for handlers that cannot run.
type BlockedRequest struct {
	returns[bool]
	Event outcome.ID
}

// OutputRequest carries a signed rpcauth.ValueQuery. The runner verifies the query, and returns the latest runs for its
// name with the output that its client may read.
type OutputRequest struct {
	returns[[]*secgossipv1.RunOutput]
	Raw []byte
}

func (r *OutputRequest) isValid() bool { return len(r.Raw) <= maxSignedMessageSize }

// HistoryRequest asks for the past handler runs for an event or value name, oldest first.
type HistoryRequest struct {
	returns[[]*secgossipv1.PastRun]
	Name string
}

func (r *HistoryRequest) isValid() bool { return len(r.Name) <= MaxName }
