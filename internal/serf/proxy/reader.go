//lint:file-ignore ST1005 Programs show these texts, which begin as Serf's do.

package proxy

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/secgossip/secgossip/internal/msgpack"
	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/rpcauth"
)

// How many bytes an object may have.
const (
	maxHeader = 1 << 10
	// maxBody is for all bodies but those with payloads. With the shortest texts that a list
	// can have it takes 256 KiB of memory.
	maxBody = 16 << 10
	// maxPayload is for payloads as long as an agent takes them, and some more: that one is
	// too long, the answer to its command says best.
	maxPayload = rpcauth.MaxLargePayload + 64<<10
)

// header stands before each request.
type header struct {
	Command string
	Seq     uint64 // comes back with what is said to the request
}

// reader reads requests: a header, and the body that belongs to its command.
type reader struct {
	in     *bufio.Reader
	handle *codec.MsgpackHandle
}

func newReader(from io.Reader) *reader {
	handle := serf.Codec()
	handle.MaxDepth = 8 // ours have 2
	return &reader{in: bufio.NewReader(from), handle: handle}
}

// awaitRequest waits for the first byte of a request.
func (r *reader) awaitRequest() error {
	_, err := r.in.Peek(1)
	return err
}

// errNoRequest says that something else was sent than a program of Serf's sends.
var errNoRequest = errors.New("This is no request of Serf's RPC protocol")

// read reads an object of so many bytes at most. The error is one to tell the program, or
// errGone.
func (r *reader) read(object any, most int) error {
	raw, err := msgpack.Append(nil, r.in, most)
	switch {
	case errors.Is(err, msgpack.ErrTooLong):
		return fmt.Errorf("Request exceeds limit of %d bytes", most)
	case errors.Is(err, msgpack.ErrMalformed):
		return errNoRequest
	case err != nil:
		return errDisconnected
	}
	if err := codec.NewDecoderBytes(raw, r.handle).Decode(object); err != nil {
		return errNoRequest
	}
	return nil
}

// errDisconnected says that a program has gone, or is too slow.
var errDisconnected = errors.New("the program has gone")
