package question

import (
	"encoding/json"
	"errors"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Targets asks for the hosts that an event selects. Only a host with a record of the event answers.
type Targets struct {
	Event outcome.ID
	Nodes []string
}

// Request implements Question.
func (t Targets) Request() rpcauth.QueryRequest {
	return rpcauth.QueryRequest{
		Name: rpcauth.TargetsQuery, Payload: t.Event[:], Nodes: t.Nodes, Timeout: DefaultTimeout,
	}
}

// ParseAnswer implements Question. It checks the names, because commands print them. A tag filter is checked when a
// client signs a query with it.
func (Targets) ParseAnswer(payload []byte) (outcome.Targets, error) {
	var targets outcome.Targets
	if err := json.Unmarshal(payload, &targets); err != nil {
		return outcome.Targets{}, err
	}
	if len(targets.Nodes) > rpcauth.MaxEventNodes || len(targets.Tags) > rpcauth.MaxTagFilters {
		return outcome.Targets{}, errors.New("the answer has more filters than an event")
	}
	for _, node := range targets.Nodes {
		if _, err := pki.ParseName(node); err != nil {
			return outcome.Targets{}, err
		}
	}
	return targets, nil
}
