//lint:file-ignore ST1005 Programs know these texts from Serf.

package proxy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/serf/coordinate"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/serf"
)

// The errors of Serf's agent, followed by errors that only the proxy has.
var (
	errUnsupportedVersion = errors.New("Unsupported IPC version")
	errRepeatedHandshake  = errors.New("Handshake already performed")
	errHandshakeRequired  = errors.New("Handshake required")
	errAuthRequired       = errors.New("Authentication required")
	errWrongAuthKey       = errors.New("Invalid authentication token")
	errUnsupportedCommand = errors.New("Unsupported command")
	errMonitorExists      = errors.New("Monitor already exists")
	errStreamExists       = errors.New("Stream with given sequence exists")

	errTooManyConnections = fmt.Errorf("Too many connections: %d are open", maxPrograms)
	errTooManyCalls       = fmt.Errorf("Too many streams and queries: %d are open", maxCalls)
	errNoAnswer           = errors.New("The agent does not answer")
)

func notAllowedError(command string) error {
	return fmt.Errorf("%s is not allowed: secgossip serf-proxy was started without --allow %s", command, command)
}

// request is the decoded body of a Serf command.
type request interface {
	// answer executes the request and sends the reply.
	answer(c *connection, seq uint64)
}

// command describes one command of Serf's RPC protocol.
type command struct {
	request    func() request
	hasNoBody  bool  // the request consists of only a header
	hasPayload bool  // the body may have up to maxBodyWithPayload bytes
	isMutating bool  // the command requires Config.Allow
	errorBody  []any // body of an error reply; nil if replies have no body
}

var commands = map[string]command{
	"handshake":        {request: func() request { return new(handshake) }},
	"auth":             {request: func() request { return new(auth) }},
	"members":          {request: func() request { return new(members) }, hasNoBody: true},
	"members-filtered": {request: func() request { return new(members) }, errorBody: []any{membersReply{}}},
	"stats":            {request: func() request { return new(stats) }, hasNoBody: true},
	"get-coordinate":   {request: func() request { return new(getCoordinate) }, errorBody: []any{coordinateReply{}}},
	"list-keys":        {request: func() request { return new(listKeys) }, hasNoBody: true},
	"install-key":      {request: func() request { return new(changeKey) }, errorBody: []any{refusedKeyChangeReply}},
	"use-key":          {request: func() request { return new(changeKey) }, errorBody: []any{refusedKeyChangeReply}},
	"remove-key":       {request: func() request { return new(changeKey) }, errorBody: []any{refusedKeyChangeReply}},
	"stream":           {request: func() request { return new(stream) }},
	"monitor":          {request: func() request { return new(monitor) }},
	"stop":             {request: func() request { return new(stop) }},
	"event":            {request: func() request { return new(event) }, hasPayload: true, isMutating: true},
	"query":            {request: func() request { return new(query) }, isMutating: true},
	"respond":          {request: func() request { return new(respond) }, hasPayload: true, isMutating: true},
	"tags":             {request: func() request { return new(tags) }, isMutating: true},
	"join":             {request: func() request { return new(join) }, isMutating: true, errorBody: []any{joinReply{}}},
	"force-leave":      {request: func() request { return new(forceLeave) }, isMutating: true},
	"leave":            {request: func() request { return new(leave) }, hasNoBody: true, isMutating: true},
}

// refusedKeyChangeReply is the reply body for a refused key change. Messages must not be nil, because Serf never
// sends nil and C++ clients drop such a reply.
var refusedKeyChangeReply = serf.Keys{Messages: map[string]string{}}

type handshake struct{ Version int32 }

func (h *handshake) answer(c *connection, seq uint64) {
	switch {
	case h.Version != 1:
		c.reply(seq, errUnsupportedVersion)
	case c.hasHandshake:
		c.reply(seq, errRepeatedHandshake)
	default:
		c.hasHandshake = true
		var err error
		if !c.isKeyRequired {
			err = c.admitProgram()
		}
		c.reply(seq, err)
	}
}

type auth struct{ AuthKey string }

// answer checks the auth key. If the key is wrong, it drains the input, replies and closes the connection.
// A caller that closes its sending side gets that reply at once, so only a random key withstands guessing.
func (a *auth) answer(c *connection, seq uint64) {
	if !c.isAuthKey(a.AuthKey) {
		c.drainInput()
		c.isFinished = true
		c.reply(seq, errWrongAuthKey)
		return
	}
	c.reply(seq, c.admitProgram())
}

// members is the request of the commands members and members-filtered.
type members struct{ serf.Filter }

type membersReply struct{ Members []serf.Member }

func (m *members) answer(c *connection, seq uint64) {
	all, err := c.agent.Members(c.ctx)
	if err == nil {
		all, err = m.Choose(all)
	}
	c.reply(seq, err, membersReply{all})
}

type stats struct{}

func (*stats) answer(c *connection, seq uint64) {
	all, err := c.agent.Stats(c.ctx)
	c.reply(seq, err, all)
}

type getCoordinate struct{ Node string }

type coordinateReply struct {
	Coord coordinate.Coordinate
	Ok    bool
}

func (g *getCoordinate) answer(c *connection, seq uint64) {
	var known coordinateReply
	coordinate, err := c.agent.Coordinate(c.ctx, g.Node)
	if coordinate != nil {
		known = coordinateReply{Coord: *coordinate, Ok: true}
	}
	c.reply(seq, err, known)
}

type listKeys struct{}

func (*listKeys) answer(c *connection, seq uint64) {
	keys, err := c.agent.Keys(c.ctx)
	c.reply(seq, err, keys)
}

// changeKey is the request of the commands install-key, use-key and remove-key.
type changeKey struct{ Key string }

func (*changeKey) answer(c *connection, seq uint64) {
	c.reply(seq, serf.ErrKeyChangeRefused, refusedKeyChangeReply)
}

type event struct {
	Name     string
	Payload  []byte
	Coalesce bool
}

func (e *event) answer(c *connection, seq uint64) {
	c.reply(seq, c.agent.Event(c.ctx, e.Name, e.Payload, e.Coalesce))
}

type tags struct {
	Tags       map[string]string
	DeleteTags []string
}

func (t *tags) answer(c *connection, seq uint64) {
	c.reply(seq, c.agent.Tags(c.ctx, t.Tags, t.DeleteTags))
}

type join struct {
	Existing []string
	Replay   bool // ignored, because replay is a setting of the agent
}

type joinReply struct{ Num int32 }

func (j *join) answer(c *connection, seq uint64) {
	n, err := c.agent.Join(c.ctx, j.Existing)
	c.reply(seq, err, joinReply{int32(n)})
}

type forceLeave struct {
	Node  string
	Prune bool
}

func (l *forceLeave) answer(c *connection, seq uint64) {
	c.reply(seq, c.agent.ForceLeave(c.ctx, l.Node, l.Prune))
}

type leave struct{}

func (*leave) answer(c *connection, seq uint64) {
	err := c.agent.Leave(c.ctx)
	c.reply(seq, err)
	c.isFinished = err == nil // the agent has stopped, so close the connection
}

type stream struct{ Type string }

func (s *stream) answer(c *connection, seq uint64) {
	var show func(query string) uint64
	if c.allowedCommands["respond"] {
		show = c.assignQueryNumber
	}
	c.startStreamingCall("stream", seq, func(ctx context.Context, began func()) error {
		return c.agent.Stream(ctx, s.Type, began, show, func(record any) { c.sendRecord(ctx, seq, record) })
	})
}

type monitor struct{ LogLevel string }

type logRecord struct{ Log string }

func (m *monitor) answer(c *connection, seq uint64) {
	c.startStreamingCall("monitor", seq, func(ctx context.Context, began func()) error {
		return c.agent.Monitor(ctx, m.LogLevel, began, func(line string) { c.sendRecord(ctx, seq, logRecord{line}) })
	})
}

type stop struct{ Stop uint64 }

func (s *stop) answer(c *connection, seq uint64) {
	c.stopCalls(func(running *call) bool { return running.seq == s.Stop })
	c.reply(seq, nil)
}

type query struct{ serf.Query }

// queryDoneDelay delays the "done" record of a query. Serf's own command stops reading responses as soon as its
// channel for acks is closed.
const queryDoneDelay = 150 * time.Millisecond

func (q *query) answer(c *connection, seq uint64) {
	c.startStreamingCall("query", seq, func(ctx context.Context, began func()) error {
		taken := false
		err := c.agent.Query(ctx, q.Query, func() {
			taken = true
			began()
		}, func(record serf.QueryRecord) { c.sendRecord(ctx, seq, record) })
		if !taken {
			return err
		}
		retry.Sleep(ctx, queryDoneDelay)
		c.sendRecord(ctx, seq, serf.QueryRecord{Type: "done"})
		return nil
	})
}

type respond struct {
	ID      uint64
	Payload []byte
}

func (r *respond) answer(c *connection, seq uint64) {
	id, known := c.lookUpQuery(r.ID)
	if !known {
		c.reply(seq, serf.ErrNoQuery)
		return
	}
	c.reply(seq, c.agent.Respond(c.ctx, id, r.Payload))
}
