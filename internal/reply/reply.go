// Package reply signs and verifies the replies of nodes to queries.
//
// A [Reply] travels to the node that collects replies for the client, possibly through relays, and from
// there to the client. These nodes cannot forge or alter a reply, because the client itself verifies
// the signature ([SignedReply.Verify]).
package reply

import (
	"crypto"
	"crypto/ed25519"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// label is the domain separation label of reply signatures.
const label = "secgossip/1 reply"

// MaxReason is the maximum size in bytes of the payload of a Failed or Nothing reply.
const MaxReason = 128

// Limits of replies, in bytes. A signed reply adds at most 195 bytes to its payload: 100 for COSE, 1 for the
// map, 18 for the query, 66 for the node, 2 for the kind, 2 for a flag and 6 for the payload header.
const (
	MaxPayload = 1 << 20
	MaxSize    = MaxPayload + 256
	maxNode    = 63
)

// Kind is the type of a reply.
type Kind uint8

// The kinds of replies. For one query, a node sends each kind at most once, and only one final kind.
const (
	Ack     Kind = 1 // the query has arrived
	Answer  Kind = 2 // the payload is the answer; final
	Nothing Kind = 3 // the node has no answer; final
	Running Kind = 4 // a handler is still running; an answer may follow
	Busy    Kind = 5 // the handlers must process events first; an answer may follow
	Failed  Kind = 6 // a handler failed, and the payload has the reason; final
)

// IsExplanation reports whether the kind gives a reason for a missing answer: Running, Busy or Failed. See section 5.7
// of docs/internals/delivery.md.
func (k Kind) IsExplanation() bool { return k >= Running }

func (k Kind) String() string {
	switch k {
	case Ack:
		return "ack"
	case Answer:
		return "answer"
	case Nothing:
		return "nothing"
	case Running:
		return "running"
	case Busy:
		return "busy"
	case Failed:
		return "failed"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Reply is the response of a node to a query.
type Reply struct {
	Query   [16]byte // id of the query
	Node    string   // name of the node that signs the reply
	Kind    Kind
	Payload []byte // the answer, why a job has failed, or why a file for the job is unusable; nil if empty

	// HasRun reports, for the kind Nothing, that a job has succeeded without output. Otherwise the node has no job.
	HasRun bool

	// LacksGroups reports, for the kind Answer, that the job ran without groups of its user, and wrote to standard
	// error. The answer may then be incomplete.
	LacksGroups bool

	// The client adds these facts of its agent. The node has not signed them, so they can only make a result unknown.
	IsCopied   bool // two machines use the identity of the node, and the reply covers only one
	IsOutdated bool // the program of the node is too old for the query; only Node is set
}

// body is the signed CBOR map.
type body struct {
	Query   [16]byte `cbor:"1,keyasint"`
	Node    string   `cbor:"2,keyasint"`
	Kind    uint8    `cbor:"3,keyasint"`
	Payload []byte   `cbor:"4,keyasint,omitempty"`
	HasRun  bool     `cbor:"5,keyasint,omitempty"`

	LacksGroups bool `cbor:"6,keyasint,omitempty"`
}

// SignedReply is a parsed reply with its signature. Its content must not be trusted before Verify succeeds.
type SignedReply struct {
	Reply
	message cose.Message
}

// ErrTooLarge is returned if an answer is longer than MaxPayload.
var ErrTooLarge = errors.New("answer is too large")

// Sign signs r with the node's key, for one cluster.
func Sign(key crypto.Signer, cluster [32]byte, r Reply) ([]byte, error) {
	if err := r.checkReply(); err != nil {
		return nil, fmt.Errorf("reply: %w", err)
	}
	return cose.SignBody(key, cose.Context(label, cluster), r.newBody())
}

func (r Reply) newBody() body {
	return body{
		Query: r.Query, Node: r.Node, Kind: uint8(r.Kind), Payload: r.Payload,
		HasRun: r.HasRun, LacksGroups: r.LacksGroups,
	}
}

// Parse parses a signed reply without verifying it.
func Parse(raw []byte) (SignedReply, error) {
	if len(raw) > MaxSize {
		return SignedReply{}, fmt.Errorf("reply of %d bytes: %w", len(raw), ErrTooLarge)
	}
	var b body
	message, err := cose.ParseBody(raw, &b)
	if err != nil {
		return SignedReply{}, fmt.Errorf("reply: %w", err)
	}
	r := Reply{
		Query: b.Query, Node: b.Node, Kind: Kind(b.Kind), Payload: b.Payload,
		HasRun: b.HasRun, LacksGroups: b.LacksGroups,
	}
	s := SignedReply{r, message}
	if err := s.checkReply(); err != nil {
		return SignedReply{}, fmt.Errorf("reply: %w", err)
	}
	return s, nil
}

// Verify returns an error unless key signed the reply. The caller must pass the key of the node s.Node.
func (s SignedReply) Verify(key ed25519.PublicKey, cluster [32]byte) error {
	return s.message.Verify(key, cose.Context(label, cluster))
}

func (r Reply) checkReply() error {
	mayHaveReason := r.Kind == Failed || (r.Kind == Nothing && !r.HasRun)
	switch {
	case r.Node == "" || len(r.Node) > maxNode:
		return fmt.Errorf("a name of %d bytes, want 1 to %d", len(r.Node), maxNode)
	case r.Kind < Ack || r.Kind > Failed:
		return fmt.Errorf("unknown %v", r.Kind)
	case r.HasRun && r.Kind != Nothing:
		return fmt.Errorf("%v with a run that printed nothing", r.Kind)
	case r.LacksGroups && r.Kind != Answer:
		return fmt.Errorf("%v with a note about an answer", r.Kind)
	case r.Kind != Answer && !mayHaveReason && len(r.Payload) > 0:
		return fmt.Errorf("%v with a payload", r.Kind)
	case mayHaveReason && len(r.Payload) > MaxReason:
		return fmt.Errorf("a reason of %d bytes, the limit is %d", len(r.Payload), MaxReason)
	case len(r.Payload) > MaxPayload:
		return fmt.Errorf("a payload of %d bytes, the limit is %d: %w", len(r.Payload), MaxPayload, ErrTooLarge)
	}
	return nil
}
