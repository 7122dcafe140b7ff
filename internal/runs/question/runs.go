package question

import (
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// Runs asks hosts for their latest runs with the output, or for their jobs. It needs the grant monitor.
type Runs struct {
	Nodes  []string
	Filter *secgossipv1.ListRunsRequest
}

// Request implements Question. If the filter has invalid UTF-8, the result is a query that cannot be signed.
func (r Runs) Request() rpcauth.QueryRequest {
	payload, err := proto.Marshal(r.Filter)
	if err != nil {
		return rpcauth.QueryRequest{}
	}
	return rpcauth.QueryRequest{Name: rpcauth.RunsQuery, Payload: payload, Nodes: r.Nodes, Timeout: listTimeout}
}

// ParseRuns returns the filter in the payload of a query with the name rpcauth.RunsQuery.
func ParseRuns(payload []byte) (*secgossipv1.ListRunsRequest, error) {
	filter := new(secgossipv1.ListRunsRequest)
	return filter, proto.Unmarshal(payload, filter)
}

// ParseAnswer implements Question.
func (Runs) ParseAnswer(payload []byte) (*secgossipv1.ListRunsResponse, error) {
	answer := new(secgossipv1.ListRunsResponse)
	err := proto.Unmarshal(payload, answer)
	return answer, err
}
