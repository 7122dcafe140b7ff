package link

import (
	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file declares the calls for the results of runs.

// ReportRequest carries a signed rpcauth.ReportQuery or rpcauth.WaitQuery. The runner verifies the query, and returns
// the parts of its report that the client may read.
type ReportRequest struct {
	returns[*secgossipv1.RunReport]
	Raw    []byte
	Latest LatestEvent // for the name in the query
}

func (r *ReportRequest) isValid() bool {
	return len(r.Raw) <= maxSignedMessageSize && r.Latest.isValid()
}

// LatestEvent is the latest event of a name that the network process has received. Its jobs need not have begun.
type LatestEvent struct {
	LTime uint64
	Text  []byte
}

func (e LatestEvent) isValid() bool { return len(e.Text) <= outcome.MaxInput }

// StateRequest asks for the states of the jobs for an event, so that the network process can hold an answer. The result
// has no names and no reasons, and may not be on disk yet.
type StateRequest struct {
	returns[*secgossipv1.EventState]
	Event         outcome.ID
	TestsHandlers bool // find out whether the jobs are blocked, which is slow
}

// ProgressRequest asks for the progress and the past runs of a name, for a client of the host socket.
type ProgressRequest struct {
	returns[*secgossipv1.RunReport]
	Name   string
	Latest LatestEvent
}

func (r *ProgressRequest) isValid() bool { return len(r.Name) <= MaxName && r.Latest.isValid() }
