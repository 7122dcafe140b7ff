//lint:file-ignore ST1005 Programs show these texts, which begin as Serf's do.

package proxy

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/secgossip/secgossip/internal/parse/msgpack"
	"github.com/secgossip/secgossip/internal/serf"
	"github.com/secgossip/secgossip/rpcauth"
)

// Size limits for MessagePack objects, in bytes.
const (
	maxHeader = 1 << 10
	// maxBody limits bodies without a payload. In the worst case, a list of minimal strings, decoding takes
	// 256 KiB of memory.
	maxBody = 16 << 10
	// maxBodyWithPayload limits bodies with a payload. It exceeds the agent's limit, so that a slightly oversized
	// payload gets the command's clearer error.
	maxBodyWithPayload = rpcauth.MaxLargePayload + 64<<10
)

// header precedes each request.
type header struct {
	Command string
	Seq     uint64 // sequence number, which replies and records repeat
}

// reader decodes requests. Each request is a header, followed by a body for most commands.
type reader struct {
	input  *bufio.Reader
	handle *codec.MsgpackHandle
}

func newReader(from io.Reader) *reader {
	handle := serf.Codec()
	handle.MaxDepth = 8 // valid requests have a depth of 2
	return &reader{input: bufio.NewReader(from), handle: handle}
}

// awaitRequest waits for the first byte of a request.
func (r *reader) awaitRequest() error {
	_, err := r.input.Peek(1)
	return err
}

// errMalformedRequest is returned if the input is not a request of Serf's protocol.
var errMalformedRequest = errors.New("This is not a request of Serf's RPC protocol")

// read decodes one object of at most limit bytes. The error is either errDisconnected or a message for the program.
func (r *reader) read(object any, limit int) error {
	raw, err := msgpack.Append(nil, r.input, limit)
	switch {
	case errors.Is(err, msgpack.ErrTooLong):
		return fmt.Errorf("Request exceeds limit of %d bytes", limit)
	case errors.Is(err, msgpack.ErrMalformed):
		return errMalformedRequest
	case err != nil:
		return errDisconnected
	}
	if err := codec.NewDecoderBytes(raw, r.handle).Decode(object); err != nil {
		return errMalformedRequest
	}
	return nil
}

// errDisconnected is returned if a program has disconnected or timed out.
var errDisconnected = errors.New("the program has disconnected")
