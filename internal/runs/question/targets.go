package question

import (
	"encoding/json"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// Targets asks for the hosts that an event selects. Only a host with a record of the event answers.
type Targets struct {
	Event outcome.ID
	Nodes []string
}

// Request implements Question.
func (t Targets) Request() rpcauth.QueryRequest {
	return rpcauth.QueryRequest{Name: rpcauth.TargetsQuery, Payload: t.Event[:], Nodes: t.Nodes, Timeout: DefaultTimeout}
}

// ParseAnswer implements Question.
func (Targets) ParseAnswer(payload []byte) (targets outcome.Targets, err error) {
	err = json.Unmarshal(payload, &targets)
	return targets, err
}
