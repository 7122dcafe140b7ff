package link

import (
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// Record embeds a protobuf message of the API in a link message. The network process passes the API message
// to clients unchanged, so a new field is only declared in agent.proto.
type Record[T any, M interface {
	*T
	proto.Message
}] struct{ Shown M }

// The records that the runner sends.
type (
	HandlerRecord = Record[secgossipv1.Handler, *secgossipv1.Handler]
	RunRecord     = Record[secgossipv1.Run, *secgossipv1.Run]
	ValueRecord   = Record[secgossipv1.ValueProgress, *secgossipv1.ValueProgress]
)

// MarshalBinary encodes the API message deterministically. Package cose calls it.
func (r Record[T, M]) MarshalBinary() ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.Marshal(r.Shown)
}

// UnmarshalBinary decodes the API message and discards unknown fields. Package cose then rejects a message
// with such fields, because it no longer encodes to the same bytes.
func (r *Record[T, M]) UnmarshalBinary(raw []byte) error {
	r.Shown = new(T)
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, r.Shown)
}
