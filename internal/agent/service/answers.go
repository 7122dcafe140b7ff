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

// AnswerForwarder forwards the handlers' responses to queries to the gossip node.
type AnswerForwarder struct {
	// Node is nil until the node has started. Responses that arrive before then are dropped.
	Node    atomic.Pointer[secgossip.Node]
	Streams *Hub
	Logger  *slog.Logger
}

// Forward passes the result of the handlers for a query to the node. Handlers produce one result per query.
func (a *AnswerForwarder) Forward(answer handler.Answer) {
	node := a.Node.Load()
	id, err := parseQueryID(answer.QueryID)
	if node == nil || err != nil {
		return
	}
	switch {
	case answer.LacksGroups:
		err = node.AnswerWithoutGroups(id, answer.Output)
	case answer.Found:
		err = node.Answer(id, answer.Output)
	default:
		err = a.reportNoAnswer(node, id, answer)
	}
	if err != nil { // the query has expired, or a client has already answered
		a.Logger.Debug("query not answered", "event_id", answer.QueryID, "error", err)
	}
}

// ReportDelay notifies the node that the response to a query is late. If busy is true, the handler is still working
// on earlier events.
func (a *AnswerForwarder) ReportDelay(queryID string, busy bool) {
	node := a.Node.Load()
	id, err := parseQueryID(queryID)
	if node == nil || err != nil {
		return
	}
	if err := node.DelayQuery(id, busy); err != nil { // a client has already answered
		a.Logger.Debug("query not answered", "event_id", queryID, "error", err)
	}
}

// AnswerBuiltin responds to a built-in query with the result of answer. If answer fails, the node reports
// that it has no response.
func (a *AnswerForwarder) AnswerBuiltin(q secgossip.Query, answer func(question []byte) ([]byte, error)) {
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

// reportNoAnswer notifies the node that no response will come, and why. It does nothing if the client of a stream may
// still respond.
func (a *AnswerForwarder) reportNoAnswer(node *secgossip.Node, id secgossip.QueryID, answer handler.Answer) error {
	query, err := node.OpenQuery(id)
	if err != nil || a.Streams.hasResponder(query.Name) {
		return err
	}
	switch {
	case answer.Failure != "":
		return node.FailQuery(id, answer.Failure)
	case answer.HasJob:
		return node.FinishQuery(id)
	}
	return node.DeclineQuery(id, answer.UnusableFile)
}

// parseQueryID parses a query ID of 32 hexadecimal digits.
func parseQueryID(text string) (secgossip.QueryID, error) {
	var id secgossip.QueryID
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("query id %.40q: %w", text, errQueryID)
	}
	return secgossip.QueryID(raw), nil
}

var errQueryID = errors.New("expected 32 hexadecimal digits")
