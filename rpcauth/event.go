package rpcauth

import (
	"cmp"
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// eventLabel is the domain separation label of event signatures.
const eventLabel = "secgossip/1 event"

// Limits of events.
const (
	MaxEventPayload = 512 // bytes of payload inside an event; also Serf's default
	MaxEventNodes   = 64

	// MaxLargePayload is the maximum size in bytes of a payload that is sent separately from its event. The
	// event then holds only the digest and the size. The limit is enough for a script with its data.
	MaxLargePayload = 1 << 20

	// MaxEventSize is the maximum size of a signed event in bytes. It has room for the largest token (1,533
	// bytes), payload and name, and 1,700 bytes of node names. A typical event has 500 bytes.
	MaxEventSize = 4096

	// DefaultEventLife is the default time until an event expires. It covers gossip and a restart. A host
	// that was away for longer should not run old events.
	DefaultEventLife = 5 * time.Minute
	// MaxEventLife is the longest time until an event expires. It limits how long a node must store ids to
	// detect replays.
	MaxEventLife = time.Hour
)

// Event is a verified event: a signed request of a client to run handlers on nodes.
type Event struct {
	ID       [16]byte
	Name     string
	Payload  []byte      // at most 512 bytes; nil if empty or sent separately
	Nodes    []string    // names of the target nodes, sorted; empty means all nodes
	Tags     []TagFilter // a target node must match all filters
	LTime    uint64      // Lamport time; see LamportTime
	Issued   time.Time
	Expires  time.Time // first millisecond at which the event is invalid
	Coalesce bool
	Token    *Token // token of the sender; shared, do not modify

	Digest [sha256.Size]byte // SHA-256 of a separate payload
	Size   int               // size of a separate payload in bytes; 0 if there is none

	// Payloads holds one payload for each event of a batch. Each splits the batch.
	Payloads [][]byte

	matcher *tagMatcher
}

// CheckPayload returns ErrPayload unless payload matches the digest and size in the event.
func (e *Event) CheckPayload(payload []byte) error {
	if len(payload) != e.Size || sha256.Sum256(payload) != e.Digest {
		return fmt.Errorf("event %q: the payload of %d bytes does not match its digest and size: %w",
			e.Name, len(payload), ErrPayload)
	}
	return nil
}

// IDText returns the id as 32 hexadecimal digits, the form used in output and logs.
func (e *Event) IDText() string { return hex.EncodeToString(e.ID[:]) }

// For reports whether a node with this name and these tags is a target of the event.
func (e *Event) For(node pki.Name, tags map[string]string) bool {
	return (len(e.Nodes) == 0 || slices.Contains(e.Nodes, string(node))) && e.matcher.match(tags)
}

// eventBody is the CBOR payload of a signed event. The external data of the signature are "secgossip/1
// event", a zero byte and the cluster id. The keys are:
//
//	 1  id        16 bytes that name the client, see idMarker; a node accepts each id once
//	 2  name      1 to 64 of A-Z a-z 0-9 . _ - : @, the first a letter or digit
//	 3  payload   at most 512 bytes; absent if empty
//	 4  nodes     target nodes, sorted, without duplicates; absent for all nodes
//	 5  ltime     Lamport time, from 1 to issued + 120,000
//	 6  issued    milliseconds since 1970
//	 7  expires   milliseconds since 1970, at most an hour after issued
//	 8  coalesce  true if a later event of this name may replace this event; otherwise absent
//	 9  token     bytes of the token
//	10  tags      tag filters [{1: tag, 2: expression}], sorted; absent for all nodes
//	11  digest    SHA-256 of a separate payload; absent if there is none
//	12  size      bytes of the separate payload, at most 1,048,576; absent if there is none
//	13  payloads  2 to 64 payloads of a batch; absent for a single event
//
// In a batch, keys 3, 8, 11 and 12 are absent, and the id ends in a zero byte. Event i of the batch has i as
// the last byte of its id, and the Lamport time ltime + i.
type eventBody struct {
	requestBody
	Coalesce bool        `cbor:"8,keyasint,omitempty"`
	Tags     []TagFilter `cbor:"10,keyasint,omitempty"`
	Digest   []byte      `cbor:"11,keyasint,omitempty"`
	Size     uint64      `cbor:"12,keyasint,omitempty"`
	Payloads [][]byte    `cbor:"13,keyasint,omitempty"`
}

// checkSpecific validates the tag filters, the batch, and the digest and size of a separate payload.
func (b *eventBody) checkSpecific() error {
	if err := errors.Join(checkTagFilters(b.Tags), b.checkBatch()); err != nil {
		return err
	}
	switch {
	case b.Size == 0 && len(b.Digest) == 0:
		return nil
	case len(b.Digest) != sha256.Size:
		return fmt.Errorf("digest of %d bytes: want %d", len(b.Digest), sha256.Size)
	case b.Size == 0 || b.Size > MaxLargePayload:
		return fmt.Errorf("a separate payload of %d bytes: 1 to %d are allowed", b.Size, MaxLargePayload)
	case b.Size <= MaxEventPayload && cose.SignedSize(b)+int(b.Size) <= maxEventPacketBytes:
		return fmt.Errorf("a separate payload of %d bytes, although the event has room for it", b.Size)
	case len(b.Payload) > 0:
		return errors.New("the event has both an inline payload and a separate payload")
	}
	return nil
}

// eventKind holds the limits and checks for events.
var eventKind = requestKind{
	noun:            "event",
	nounWithArticle: "an event",
	label:           eventLabel,
	maxSize:         MaxEventSize,
	maxPayload:      MaxEventPayload,
	maxNodes:        MaxEventNodes,
	maxLife:         MaxEventLife,
	checkName:       CheckEventName,
	checkGrant:      func(token *Token, name string) error { return token.Require(EventGrant(name)) },
}

// EventRequest holds the content of an event to sign.
type EventRequest struct {
	Cluster  pki.ClusterID // the event is valid only in this cluster
	Name     string
	Payload  []byte        // at most MaxLargePayload; sent separately above MaxEventPayload
	Nodes    []string      // names of the target nodes; empty means all nodes
	Tags     []TagFilter   // a target node must match all filters
	LTime    uint64        // see LamportTime; 0 means the current time
	Life     time.Duration // time until expiry; 0 means DefaultEventLife
	Coalesce bool

	// Payloads holds the payloads of a batch: up to MaxBatch events of at most MaxEventPayload bytes under
	// one signature. Payload must then be empty. Use a batch only if every member supports batches.
	Payloads [][]byte
}

// Check returns an error if nodes would reject the event as malformed. It needs no token and no agent.
func (r *EventRequest) Check() error {
	probe := *r
	probe.LTime = 0 // set later, from the agent's Lamport clock
	_, err := probe.eventBodyOf(nil, time.UnixMilli(1))
	return err
}

// eventBodyOf builds and validates the body of the event.
func (r *EventRequest) eventBodyOf(rawToken []byte, now time.Time) (*eventBody, error) {
	if len(r.Payload) > MaxLargePayload {
		return nil, fmt.Errorf("payload of %d bytes: the limit for an event is %d (1 MiB)",
			len(r.Payload), MaxLargePayload)
	}
	expires := now.Add(cmp.Or(r.Life, DefaultEventLife))
	body := &eventBody{requestBody: newRequest(rawToken, r.Nodes, now, expires), Coalesce: r.Coalesce}
	body.Name, body.LTime, body.Tags = r.Name, cmp.Or(r.LTime, LamportTime(now, 0)), sortTagFilters(r.Tags)
	if len(r.Payloads) > 0 {
		body.ID[len(body.ID)-1] = 0
		for _, payload := range r.Payloads {
			body.Payloads = append(body.Payloads, append([]byte{}, payload...)) // never nil
		}
	}
	if len(r.Payload) > MaxEventPayload {
		digest := sha256.Sum256(r.Payload)
		body.Digest, body.Size = digest[:], uint64(len(r.Payload))
	} else {
		body.Payload = r.Payload
	}
	if err := eventKind.checkRequestBody(body); err != nil {
		return nil, err
	}
	_, err := compileTagFilters(body.Tags) // after the limits, because compiling is expensive
	return body, err
}

// SignEvent signs an event with the client's key. It refuses a malformed event. The nodes check the grants
// and the token.
//
// If the payload is longer than MaxEventPayload, it is not in the result, and the caller passes it
// separately. A shorter payload is always in the result: in the signed event, or after it if a long token
// leaves no room. See SplitEvent.
func SignEvent(key crypto.Signer, rawToken []byte, req EventRequest, now time.Time) ([]byte, error) {
	body, err := req.eventBodyOf(rawToken, now)
	if err != nil {
		return nil, err
	}
	return body.sign(key, req.Cluster)
}

// sign returns the signed event, followed by a short payload for which the event has no room.
func (b *eventBody) sign(key crypto.Signer, cluster pki.ClusterID) ([]byte, error) {
	if public, ok := key.Public().(ed25519.PublicKey); ok { // signRequest refuses other keys
		bindEventID(b.ID, public)
	}
	payload := b.detachPayload()
	raw, err := eventKind.signRequest(key, cluster, b)
	if err != nil {
		return nil, err
	}
	return append(raw, payload...), nil
}

// VerifyEvent returns the event in raw if a client of this cluster signed it, has the grant for it, and the
// event is valid at now. The caller must check for replays and whether the local node is a target.
//
// The error is ErrMalformed, ErrUnknownSigner or ErrSignature if raw is not an authentic event of this cluster. It
// is ErrNotYetValid or ErrExpired outside the validity period, pki.ErrRevoked if the client was revoked,
// pki.ErrSignerRevoked if the signer of the token is no longer trusted, and a *GrantError if the grant is missing.
func (v *Verifier) VerifyEvent(raw []byte, now time.Time) (*Event, error) {
	var body eventBody
	raw, payload := SplitEvent(raw)
	token, err := v.verifySigned(&eventKind, v.eventContext, raw, &body, now)
	if err != nil {
		return nil, err
	}
	if !mayUseEventID(body.ID, token.Key) {
		return nil, fmt.Errorf("event: %w: its id belongs to another client", ErrMalformed)
	}
	matcher, err := compileTagFilters(body.Tags)
	if err != nil {
		return nil, fmt.Errorf("event: %w: %w", ErrMalformed, err)
	}
	e := &Event{
		ID:       [16]byte(body.ID),
		Name:     body.Name,
		Payload:  body.Payload,
		Nodes:    body.Nodes,
		Tags:     body.Tags,
		LTime:    body.LTime,
		Issued:   fromMillis(body.IssuedAt),
		Expires:  fromMillis(body.ExpiresAt),
		Coalesce: body.Coalesce,
		Token:    token,
		Size:     int(body.Size),
		Payloads: body.Payloads,
		matcher:  matcher,
	}
	copy(e.Digest[:], body.Digest)
	if payload != nil {
		if err := e.CheckPayload(payload); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		e.Payload = payload
	}
	return e, nil
}

// EventIssued returns the time at which an event was signed, by the client's clock. It does not verify the event.
func EventIssued(raw []byte) (time.Time, error) {
	var body eventBody
	raw, _ = SplitEvent(raw)
	if _, err := eventKind.parseRequest(raw, &body); err != nil {
		return time.Time{}, err
	}
	return fromMillis(body.IssuedAt), nil
}

// EventNodes returns the names of the hosts that a signed event is for. It does not verify the event.
func EventNodes(raw []byte) ([]string, error) {
	var body eventBody
	raw, _ = SplitEvent(raw)
	if _, err := eventKind.parseRequest(raw, &body); err != nil {
		return nil, err
	}
	return body.Nodes, nil
}

// EventID returns the id of a signed event in hexadecimal. It does not verify the event.
func EventID(raw []byte) (string, error) {
	var body eventBody
	raw, _ = SplitEvent(raw)
	if _, err := eventKind.parseRequest(raw, &body); err != nil {
		return "", err
	}
	return hex.EncodeToString(body.ID), nil
}
