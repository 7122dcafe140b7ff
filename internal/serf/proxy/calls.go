package proxy

import (
	"context"
	"slices"
	"time"
)

const (
	// maxCalls bounds the streams and queries of one connection.
	maxCalls = 64
	// maxQueries is how many queries a program can answer that it was shown.
	maxQueries = 512
	// beginTimeout is how long an agent may take to begin a stream or query.
	beginTimeout = time.Minute
)

// call is one that goes on after its reply.
type call struct {
	command string
	seq     uint64
	stop    context.CancelFunc
}

// followCall runs a call that goes on after its reply, until it ends or is stopped. It returns
// after the reply.
func (c *connection) followCall(command string, seq uint64, run func(ctx context.Context, began func()) error) {
	ctx, stop := context.WithCancel(c.ctx)
	this := &call{command: command, seq: seq, stop: stop}
	if err := c.add(this); err != nil {
		stop()
		c.reply(seq, err)
		return
	}
	replied := make(chan struct{})
	silent := time.AfterFunc(beginTimeout, stop)
	c.running.Go(func() {
		defer c.remove(func(other *call) bool { return other == this })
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
			// The agent ended. Programs learn that from the end of their connection, but the
			// one that had it leave waits for the reply.
			c.answerMu.Lock()
			c.raw.Close()
			c.answerMu.Unlock()
		}
	})
	<-replied
}

// add notes a call. As in Serf, two streams have two numbers, and there is one monitor.
func (c *connection) add(this *call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) >= maxCalls {
		return errTooManyCalls
	}
	for _, other := range c.calls {
		switch {
		case other.command != this.command:
		case this.command == "monitor":
			return errMonitor
		case this.command == "stream" && other.seq == this.seq:
			return errStream
		}
	}
	c.calls = append(c.calls, this)
	return nil
}

// remove ends calls.
func (c *connection) remove(which func(*call) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = slices.DeleteFunc(c.calls, func(one *call) bool {
		if which(one) {
			one.stop()
			return true
		}
		return false
	})
}

// numberQuery returns the number by which the program can answer a query.
func (c *connection) numberQuery(query string) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastQueryNumber++
	c.queries[c.lastQueryNumber] = query
	delete(c.queries, c.lastQueryNumber-maxQueries)
	return c.lastQueryNumber
}

// lookUpQuery returns the query that the program was shown by that number.
func (c *connection) lookUpQuery(number uint64) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, known := c.queries[number]
	return id, known
}
