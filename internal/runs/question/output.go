package question

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// MaxOutputHosts is the maximum number of hosts that a client polls for output with one question.
const MaxOutputHosts = 8

// Run identifies a run. A value may have several runs on one host.
type Run struct {
	Node    string
	Handler uint32
	Begin   int64 // Unix microseconds
}

// NewRun returns the identity of the run that a handler of a host began at begin.
func NewRun(node string, handler uint32, begin time.Time) Run {
	return Run{node, handler, begin.UnixMicro()}
}

// Hash returns the value for secgossipv1.OutputOffset.Run. It is short, because a whole query has only 1,100 bytes.
func (r Run) Hash() uint32 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d", r.Node, r.Handler, r.Begin))
	return binary.BigEndian.Uint32(sum[:])
}

// FindOffset returns how much of the run the client has received, or nil for nothing.
func (r Run) FindOffset(offsets []*secgossipv1.OutputOffset) *secgossipv1.OutputOffset {
	hash := r.Hash()
	for _, offset := range offsets {
		if offset.GetRun() == hash {
			return offset
		}
	}
	return nil
}
