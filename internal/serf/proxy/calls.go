package proxy

import (
	"context"
	"slices"
	"time"
)

const (
	// maxCalls limits the concurrent streams and queries of one connection.
	maxCalls = 64
	// maxQueries is the number of recent queries to which a program can still respond.
	maxQueries = 512
	// beginTimeout limits how long the agent may take to start a stream or query.
	beginTimeout = time.Minute
)

// call is a stream, monitor or query, which continues to send records after its reply.
type call struct {
	command string
	seq     uint64
	stop    context.CancelFunc
}

// startStreamingCall runs a stream, monitor or query in the background until it ends or is stopped. It returns as soon
// as the reply to the request was sent.
func (c *connection) startStreamingCall(command string, seq uint64, run func(ctx context.Context, began func()) error) {
	ctx, stop := context.WithCancel(c.ctx)
	streaming := &call{command: command, seq: seq, stop: stop}
	if err := c.registerCall(streaming); err != nil {
		stop()
		c.reply(seq, err)
		return
	}
	replied := make(chan struct{})
	silent := time.AfterFunc(beginTimeout, stop)
	c.tasks.Go(func() {
		defer c.stopCalls(func(other *call) bool { return other == streaming })
		began := false
		err := run(ctx, func() {
			silent.Stop()
			began = true
			c.reply(seq, nil)
			close(replied)
		})
		switch {
		case !began && ctx.Err() != nil:
			c.reply(seq, errNoAnswer)
			close(replied)
		case !began:
			c.reply(seq, err)
			close(replied)
		case err != nil && ctx.Err() == nil:
			// The agent has stopped. Serf programs detect that by a closed connection. Take answerMu first,
			// so that a pending leave command still gets its reply.
			c.answerMu.Lock()
			c.netConn.Close()
			c.answerMu.Unlock()
		}
	})
	<-replied
}

// registerCall registers a call. As in Serf, streams need distinct sequence numbers, and a connection can have only
// one monitor.
func (c *connection) registerCall(streaming *call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) >= maxCalls {
		return errTooManyCalls
	}
	for _, other := range c.calls {
		switch {
		case other.command != streaming.command:
		case streaming.command == "monitor":
			return errMonitorExists
		case streaming.command == "stream" && other.seq == streaming.seq:
			return errStreamExists
		}
	}
	c.calls = append(c.calls, streaming)
	return nil
}

// stopCalls stops and unregisters the calls for which the function returns true.
func (c *connection) stopCalls(matches func(*call) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = slices.DeleteFunc(c.calls, func(running *call) bool {
		if matches(running) {
			running.stop()
			return true
		}
		return false
	})
}

// assignQueryNumber assigns the number with which the program can respond to a query.
func (c *connection) assignQueryNumber(query string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastQueryNumber++
	c.queries[c.lastQueryNumber] = query
	delete(c.queries, c.lastQueryNumber-maxQueries)
	return c.lastQueryNumber
}

// lookUpQuery returns the query ID for a number from assignQueryNumber.
func (c *connection) lookUpQuery(number uint64) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, known := c.queries[number]
	return id, known
}
