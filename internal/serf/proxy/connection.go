package proxy

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/secgossip/secgossip/internal/serf"
)

// Timeouts for a connected Serf client program. After authentication, it may be idle between requests without limit.
const (
	authTimeout    = 10 * time.Second // for the handshake and authentication
	requestTimeout = 10 * time.Second // for the rest of a request after its first byte
	writeTimeout   = time.Minute      // for reading a reply; the program may be paused
	drainTimeout   = 10 * time.Second // for discarding input after the last reply
	drainIdleTime  = time.Second      // idle time that ends the discarding
)

// connection is the connection of one Serf program.
type connection struct {
	*Proxy
	netConn         net.Conn
	ctx             context.Context // ends when the connection closes
	onAuthenticated func()

	// Only the goroutine that reads requests uses these fields.
	hasHandshake    bool
	isAuthenticated bool // the program holds a slot in Proxy.programs
	isFinished      bool // the last reply was written

	answerMu sync.Mutex // held while a request is being answered
	writeMu  sync.Mutex

	tasks           sync.WaitGroup
	mu              sync.Mutex
	calls           []*call           // running streams, monitors and queries
	lastQueryNumber uint64            // number of the latest query that was sent to the program
	queries         map[uint64]string // IDs of recent queries, keyed by their number
}

// serveProgram serves one connection until the program disconnects or ctx ends. It calls known when the
// program has authenticated.
func (p *Proxy) serveProgram(ctx context.Context, raw net.Conn, known func()) {
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	calls, cancel := context.WithCancel(ctx)
	c := &connection{Proxy: p, netConn: raw, ctx: calls, onAuthenticated: known, queries: make(map[uint64]string)}
	c.serveRequests()
	cancel()
	if c.isFinished {
		c.drainInput()
	}
	raw.Close()
	c.tasks.Wait()
	if c.isAuthenticated {
		<-p.programs
	}
}

func (c *connection) serveRequests() {
	requests := newReader(c.netConn)
	_ = c.netConn.SetReadDeadline(time.Now().Add(authTimeout)) // the next read reports any error
	for !c.isFinished {
		if c.isAuthenticated {
			_ = c.netConn.SetReadDeadline(time.Time{})
			if requests.awaitRequest() != nil {
				return
			}
			_ = c.netConn.SetReadDeadline(time.Now().Add(requestTimeout))
		}
		var head header
		err := requests.read(&head, maxHeader)
		cmd, exists := commands[head.Command]
		switch {
		case errors.Is(err, errDisconnected):
			return
		case err != nil:
		case !c.hasHandshake && head.Command != "handshake":
			err = errHandshakeRequired
		case !exists:
			err = errUnsupportedCommand
		}
		if err != nil {
			c.reply(head.Seq, err)
			c.isFinished = true
			return
		}
		asked := cmd.request()
		if !cmd.hasNoBody {
			limit := maxBody
			if cmd.hasPayload && c.isAuthenticated {
				limit = maxBodyWithPayload
			}
			if err = requests.read(asked, limit); errors.Is(err, errDisconnected) {
				return
			}
			c.isFinished = err != nil
		}
		switch {
		case !c.isAuthenticated && head.Command != "handshake" && head.Command != "auth":
			c.reply(head.Seq, errAuthRequired) // this error reply has no body, regardless of the command
		case err != nil:
			c.reply(head.Seq, err, cmd.errorBody...)
		case cmd.isMutating && !c.allowedCommands[head.Command]:
			c.reply(head.Seq, notAllowedError(head.Command), cmd.errorBody...)
		default:
			c.answerMu.Lock()
			asked.answer(c, head.Seq)
			c.answerMu.Unlock()
		}
	}
}

// admitProgram marks the connection as authenticated, and moves it to a slot for authenticated programs. It
// fails if no slot is free.
func (c *connection) admitProgram() error {
	if c.isAuthenticated {
		return nil
	}
	select {
	case c.programs <- struct{}{}:
		c.isAuthenticated = true
		c.onAuthenticated()
		return nil
	default:
		c.isFinished = true
		return errTooManyConnections
	}
}

// drainInput discards input until the program is idle. Many programs read a reply only after they have sent
// everything. Closing with unread input would reset the connection, and the reply would be lost.
func (c *connection) drainInput() {
	rest := make([]byte, 32<<10)
	for end := time.Now().Add(drainTimeout); time.Now().Before(end); {
		_ = c.netConn.SetReadDeadline(time.Now().Add(drainIdleTime))
		if _, err := c.netConn.Read(rest); err != nil {
			return
		}
	}
}

// responseHeader precedes every reply and record that the proxy sends.
type responseHeader struct {
	Seq   uint64
	Error string
}

// reply sends the reply to a request. Programs expect the body even after an error.
func (c *connection) reply(seq uint64, err error, body ...any) {
	head := &responseHeader{Seq: seq}
	if err != nil {
		head.Error = c.explain(err)
	}
	c.write(c.ctx, append([]any{head}, body...))
}

// sendRecord sends a record of a stream, monitor or query.
func (c *connection) sendRecord(ctx context.Context, seq uint64, record any) {
	c.write(ctx, []any{&responseHeader{Seq: seq}, record})
}

// write sends objects in a single write, because some programs expect a complete reply from each read.
func (c *connection) write(ctx context.Context, objects []any) {
	var all bytes.Buffer
	encoder := codec.NewEncoder(&all, serf.Codec())
	for _, object := range objects {
		if err := encoder.Encode(object); err != nil {
			c.netConn.Close()
			return
		}
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if ctx.Err() != nil {
		return // the call was stopped, so the program expects no more records
	}
	_ = c.netConn.SetWriteDeadline(time.Now().Add(writeTimeout))
	if _, err := c.netConn.Write(all.Bytes()); err != nil {
		c.netConn.Close()
	}
}
