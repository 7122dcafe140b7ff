//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/rpcauth"
)

// Query is a query to hosts.
type Query struct {
	FilterNodes []string
	FilterTags  map[string]string // expressions that fit a part of the tag
	RequestAck  bool
	RelayFactor uint8
	Timeout     time.Duration // 0: by the size of the cluster
	Name        string
	Payload     []byte
}

// QueryRecord is what one node says to a query, or its end.
type QueryRecord struct {
	Type    string // ack, response or done
	From    string
	Payload []byte
}

// pingQuery is Serf's query that each host acknowledges.
const pingQuery = "_serf_ping"

// Query asks a query. It calls began when the agent has taken it, and said for each reply.
func (a Agent) Query(ctx context.Context, q Query, began func(), said func(QueryRecord)) error {
	if len(q.Payload) > rpcauth.MaxQueryPayload {
		return fmt.Errorf("query exceeds limit of %d bytes", rpcauth.MaxQueryPayload)
	}
	req := rpcauth.QueryRequest{
		Name: q.Name, Payload: q.Payload, Nodes: q.FilterNodes, Ack: q.RequestAck, Relay: int(q.RelayFactor), Timeout: q.Timeout,
	}
	if q.Name == pingQuery {
		req.Name = rpcauth.PingQuery
	}
	if q.Timeout > 0 {
		req.Timeout = min(max(q.Timeout, rpcauth.MinQueryTimeout), rpcauth.MaxQueryTimeout)
	}
	for name, expression := range q.FilterTags {
		if _, err := regexp.Compile(expression); err != nil {
			return fmt.Errorf("%w: %w", ErrExpression, err)
		}
		// Ours must fit the whole tag.
		req.Tags = append(req.Tags, rpcauth.TagFilter{Tag: name, Expr: ".*(?:" + expression + ").*"})
	}
	_, err := a.client.Ask(ctx, req, client.Asking{
		Began: func(string, *secgossipv1.PrepareQueryResponse) { began() },
		Replied: func(r client.Reply) {
			switch r.Kind {
			case client.Ack:
				said(QueryRecord{Type: "ack", From: r.Node})
			case client.Answer:
				said(QueryRecord{Type: "response", From: r.Node, Payload: r.Payload})
			}
		},
	})
	return err
}

// ErrNoQuery says that no such query waits for an answer.
var ErrNoQuery = errors.New("No pending queries matching ID")

// Respond answers a query in the name of the agent's node.
func (a Agent) Respond(ctx context.Context, id string, payload []byte) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	_, err := a.client.RespondQuery(ctx, &secgossipv1.RespondQueryRequest{QueryId: id, Payload: payload})
	if isNotFound(err) {
		return ErrNoQuery
	}
	return err
}

func isNotFound(err error) bool { return connect.CodeOf(err) == connect.CodeNotFound }
