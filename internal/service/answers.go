package service

import (
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/secgossip"
)

// Answers passes the answers of handlers to queries on to the node.
type Answers struct {
	// Node is nil until the node has started. A query that comes at that very moment gets
	// no answer.
	Node    atomic.Pointer[secgossip.Node]
	Streams *Hub
	Logger  *slog.Logger
}

// Forward passes on the only answer that handlers give to a query.
func (a *Answers) Forward(answer handler.Answer) {
	node := a.Node.Load()
	id, err := parseQueryID(answer.QueryID)
	if node == nil || err != nil {
		return
	}
	if answer.Found {
		err = node.Answer(id, answer.Output)
	} else {
		err = a.reportNoAnswer(node, id, answer.Failure)
	}
	if err != nil { // too late, or a client has answered already
		a.Logger.Debug("query not answered", "event_id", answer.QueryID, "error", err)
	}
}

// Delay passes on that handlers have no answer to a query yet.
func (a *Answers) Delay(queryID string, busy bool) {
	node := a.Node.Load()
	id, err := parseQueryID(queryID)
	if node == nil || err != nil {
		return
	}
	if err := node.DelayQuery(id, busy); err != nil { // a client has answered
		a.Logger.Debug("query not answered", "event_id", queryID, "error", err)
	}
}

// AnswerBuiltin answers a query that the agent answers by itself.
func (a *Answers) AnswerBuiltin(q secgossip.Query, answer func(question []byte) ([]byte, error)) {
	node := a.Node.Load()
	if node == nil {
		return
	}
	text, err := answer(q.Payload)
	if err == nil {
		err = node.Answer(q.ID, text)
	} else {
		err = errors.Join(err, node.NoAnswer(q.ID))
	}
	if err != nil {
		a.Logger.Debug("query not answered", "query", q.Name, "event_id", hex.EncodeToString(q.ID[:]), "error", err)
	}
}

// reportNoAnswer tells the node that no answer will come, and how a handler failed if one did, unless a client
// may still answer.
func (a *Answers) reportNoAnswer(node *secgossip.Node, id secgossip.QueryID, failure string) error {
	query, err := node.OpenQuery(id)
	if err != nil || a.Streams.hasResponder(query.Name) {
		return err
	}
	if failure != "" {
		return node.FailQuery(id, failure)
	}
	return node.NoAnswer(id)
}

// parseQueryID reads the id of a query as clients write it.
func parseQueryID(text string) (secgossip.QueryID, error) {
	var id secgossip.QueryID
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("query id %.40q: %w", text, errQueryID)
	}
	return secgossip.QueryID(raw), nil
}

var errQueryID = errors.New("want 32 hexadecimal digits")
