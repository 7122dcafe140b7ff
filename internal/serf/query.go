//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package serf

import (
	"context"
	"errors"
	"fmt"
	"regexp/syntax"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// Query is Serf's request to send a query.
type Query struct {
	FilterNodes []string
	FilterTags  map[string]string // expressions that must match a part of each tag's value
	RequestAck  bool
	RelayFactor uint8
	Timeout     time.Duration // 0 selects a timeout based on the cluster size
	Name        string
	Payload     []byte
}

// QueryRecord is one node's reply to a query, or the record that ends the query.
type QueryRecord struct {
	Type    string // ack, response or done
	From    string
	Payload []byte
}

// pingQuery is the name of Serf's built-in query that every host acknowledges.
const pingQuery = "_serf_ping"

// Query sends a query. It calls began when the agent has accepted the query, and onRecord for each ack and response.
func (a Agent) Query(ctx context.Context, q Query, began func(), onRecord func(QueryRecord)) error {
	if len(q.Payload) > rpcauth.MaxQueryPayload {
		return fmt.Errorf("query exceeds limit of %d bytes", rpcauth.MaxQueryPayload)
	}
	req := rpcauth.QueryRequest{
		Name: q.Name, Payload: q.Payload, Nodes: q.FilterNodes,
		Ack: q.RequestAck, Relay: int(q.RelayFactor), Timeout: q.Timeout,
	}
	if q.Name == pingQuery {
		req.Name = rpcauth.PingQuery
	}
	if q.Timeout > 0 {
		req.Timeout = min(max(q.Timeout, rpcauth.MinQueryTimeout), rpcauth.MaxQueryTimeout)
	}
	for name, expression := range q.FilterTags {
		if len(expression) > rpcauth.MaxTagExpr { // a request can have a megabyte, which is too expensive to parse
			return fmt.Errorf("filter for tag %.64q: an expression of %d bytes is too long; the limit is %d",
				name, len(expression), rpcauth.MaxTagExpr)
		}
		if _, err := syntax.Parse(expression, syntax.Perl); err != nil {
			return fmt.Errorf("%w: %w", ErrExpression, err)
		}
		// Serf matches a substring, but secgossip matches the whole value.
		req.Tags = append(req.Tags, rpcauth.TagFilter{Tag: name, Expr: ".*(?:" + expression + ").*"})
	}
	_, err := a.client.Ask(ctx, req, client.QueryCallbacks{
		Began: func(string, *secgossipv1.PrepareQueryResponse) { began() },
		Replied: func(r client.Reply) {
			switch r.Kind {
			case client.Ack:
				onRecord(QueryRecord{Type: "ack", From: r.Node})
			case client.Answer:
				onRecord(QueryRecord{Type: "response", From: r.Node, Payload: r.Payload})
			}
		},
	})
	return err
}

// ErrNoQuery is returned if no query with the given ID is waiting for a response.
var ErrNoQuery = errors.New("No pending queries matching ID")

// Respond answers a query on behalf of the agent's node.
func (a Agent) Respond(ctx context.Context, id string, payload []byte) error {
	_, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.RespondQuery,
		&secgossipv1.RespondQueryRequest{QueryId: id, Payload: payload})
	if isNotFound(err) {
		return ErrNoQuery
	}
	return err
}

func isNotFound(err error) bool { return connect.CodeOf(err) == connect.CodeNotFound }
