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

// How long a program may take. Between its requests it may be silent for ever.
const (
	authTimeout    = 10 * time.Second // until it is let in
	requestTimeout = 10 * time.Second // for a request that has begun
	writeTimeout   = time.Minute      // to take what it is told; it may be stopped for a while
	drainTimeout   = 10 * time.Second // to end what it sends after its last reply
	drainIdleTime  = time.Second      // that shows that it has
)

// connection is one of a program's.
type connection struct {
	*Proxy
	raw             net.Conn
	ctx             context.Context // ends with it
	onAuthenticated func()

	// Of the goroutine that reads requests.
	hasHandshake    bool // the handshake is done
	isAuthenticated bool // it was let in
	isFinished      bool // its last reply was written

	answerMu sync.Mutex // while a request is answered
	writeMu  sync.Mutex

	running         sync.WaitGroup
	mu              sync.Mutex
	calls           []*call           // under way
	lastQueryNumber uint64            // how many queries it was shown
	queries         map[uint64]string // the latest of them
}

// serveProgram serves a program until it goes, or ctx ends. known is called when it has proven to be
// one.
func (p *Proxy) serveProgram(ctx context.Context, raw net.Conn, known func()) {
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	calls, cancel := context.WithCancel(ctx)
	c := &connection{Proxy: p, raw: raw, ctx: calls, onAuthenticated: known, queries: make(map[uint64]string)}
	c.serveRequests()
	cancel()
	if c.isFinished {
		c.drainInput()
	}
	raw.Close()
	c.running.Wait()
	if c.isAuthenticated {
		<-p.programs
	}
}

func (c *connection) serveRequests() {
	requests := newReader(c.raw)
	_ = c.raw.SetReadDeadline(time.Now().Add(authTimeout)) // a read says what is wrong
	for !c.isFinished {
		if c.isAuthenticated {
			_ = c.raw.SetReadDeadline(time.Time{})
			if requests.awaitRequest() != nil {
				return
			}
			_ = c.raw.SetReadDeadline(time.Now().Add(requestTimeout))
		}
		var head header
		err := requests.read(&head, maxHeader)
		what, exists := commands[head.Command]
		switch {
		case errors.Is(err, errDisconnected):
			return
		case err != nil:
		case !c.hasHandshake && head.Command != "handshake":
			err = errHandshakeRequired
		case !exists:
			err = errCommand
		}
		if err != nil {
			c.reply(head.Seq, err)
			c.isFinished = true
			return
		}
		asked := what.request()
		if !what.hasNoBody {
			most := maxBody
			if what.hasPayload && c.isAuthenticated {
				most = maxPayload
			}
			if err = requests.read(asked, most); errors.Is(err, errDisconnected) {
				return
			}
			c.isFinished = err != nil
		}
		switch {
		case !c.isAuthenticated && head.Command != "handshake" && head.Command != "auth":
			c.reply(head.Seq, errAuth) // the one error that has never a body
		case err != nil:
			c.reply(head.Seq, err, what.errorBody...)
		case what.isMutating && !c.allowed[head.Command]:
			c.reply(head.Seq, notAllowedError(head.Command), what.errorBody...)
		default:
			c.answerMu.Lock()
			asked.answer(c, head.Seq)
			c.answerMu.Unlock()
		}
	}
}

// admitProgram gives a program that is no stranger any more the place of one that is known.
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

// drainInput reads what the program still sends, until it is silent: many read a reply only then,
// and with bytes unread the kernel would take it back at the end of the connection.
func (c *connection) drainInput() {
	rest := make([]byte, 32<<10)
	for end := time.Now().Add(drainTimeout); time.Now().Before(end); {
		_ = c.raw.SetReadDeadline(time.Now().Add(drainIdleTime))
		if _, err := c.raw.Read(rest); err != nil {
			return
		}
	}
}

// responseHeader stands before everything that is said to a program.
type responseHeader struct {
	Seq   uint64
	Error string
}

// reply answers a request. Programs wait for the body of an error too.
func (c *connection) reply(seq uint64, err error, body ...any) {
	head := &responseHeader{Seq: seq}
	if err != nil {
		head.Error = c.explain(err)
	}
	c.write(c.ctx, append([]any{head}, body...))
}

// sendRecord sends one more record of a call.
func (c *connection) sendRecord(ctx context.Context, seq uint64, record any) {
	c.write(ctx, []any{&responseHeader{Seq: seq}, record})
}

// write sends objects in one piece, since some programs read them so.
func (c *connection) write(ctx context.Context, objects []any) {
	var all bytes.Buffer
	encoder := codec.NewEncoder(&all, serf.Codec())
	for _, object := range objects {
		if err := encoder.Encode(object); err != nil {
			c.raw.Close()
			return
		}
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if ctx.Err() != nil {
		return // nobody waits for records of a call that was stopped
	}
	_ = c.raw.SetWriteDeadline(time.Now().Add(writeTimeout))
	if _, err := c.raw.Write(all.Bytes()); err != nil {
		c.raw.Close()
	}
}
