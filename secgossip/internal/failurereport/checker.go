// Package failurereport checks the reports of members about each other before memberlist reads them, and
// speeds up the resolution of suspicions.
//
// The main type, Checker, sits between the transport and memberlist. It uses guard.Filter to drop messages
// that lack signed evidence, and attaches evidence to outgoing messages. It also sends each suspicion
// directly to the suspected member, so that a live member refutes it quickly. If the host of a suspect
// refuses connections, the Checker declares the member dead without waiting for memberlist's timeout.
package failurereport

import (
	"context"
	"crypto/rand"
	"io"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Checker checks the messages between the transport and memberlist, and follows up on suspicions.
type Checker struct {
	config     Config
	suspects   suspects
	refutation refutation
	wake       chan struct{} // wakes Run when there is a new suspicion
}

// Config holds the components that a Checker uses.
type Config struct {
	Name          pki.Name
	Filter        *guard.Filter
	Roster        *guard.Roster
	LocalNode     LocalNode
	Members       Members
	Transport     Transport
	ProbeInterval time.Duration    // memberlist's probe interval
	Now           func() time.Time // this host's clock, for the validation of certificates
}

// LocalNode announces the state of this node.
type LocalNode interface {
	// RepeatAlive makes memberlist announce again that this node is alive. It must not block.
	RepeatAlive()
}

// Members tracks the state of each member. Its methods must not block.
type Members interface {
	// RecordClaims receives the messages that the local memberlist sends, and the accepted incoming messages
	// except suspicions.
	RecordClaims(messages []guard.Message)
	// QuarantineMember quarantines a member that has sent an authentic packet that no honest member sends.
	QuarantineMember(from *guard.Peer, err error)
	// IsQuarantined reports whether a member's statements about other members must be ignored.
	IsQuarantined(name pki.Name) bool
}

// Transport sends packets to members, and messages to memberlist.
type Transport interface {
	Send(to *guard.Peer, kind wire.PacketType, payload []byte) error
	// SendUntracked sends a memberlist packet with its evidence, without marking the path as used. The packet
	// may be lost.
	SendUntracked(to *guard.Peer, packet []byte, evidence [][]byte)
	// Deliver queues messages of a member for memberlist. It returns false if the queue is full.
	Deliver(from *guard.Peer, messages []guard.Message) bool
	// RefusesConnections reports whether every endpoint of a member refuses connections.
	RefusesConnections(ctx context.Context, member *guard.Peer) bool
	// IsStarved reports whether this node was recently short of CPU time.
	IsStarved(now time.Time) bool
	// CountForged counts err if it means that evidence was forged.
	CountForged(err error)
	// RunInBackground runs f in a goroutine with a context that ends when the transport shuts down.
	RunInBackground(f func(ctx context.Context)) bool
}

// New returns the Checker of a node.
func New(config Config) *Checker {
	return &Checker{config: config, wake: make(chan struct{}, 1), refutation: refutation{answerRate: slots.NewRateLimit[pki.Name](1, answerInterval)}}
}

// TrackSentPacket records a packet that memberlist sends to a member. It returns the signed evidence for the
// packet, and the vouch requests that must be sent with it.
func (c *Checker) TrackSentPacket(to *guard.Peer, packet []byte) (evidence [][]byte, requests []wire.Vouch) {
	messages, err := guard.CheckPacket(packet, "")
	if err != nil {
		return nil, nil // send the packet anyway; the receiver checks it
	}
	evidence = c.config.Filter.TrackMessages(to, messages, time.Now())
	c.refutation.recordOwnState(c.config.Name, messages)
	c.recordStates(messages, true)
	return evidence, c.config.Filter.NewVouchRequests(to, messages, rand.Read)
}

// ReceiveGossip checks a member's gossip packet against its evidence, and passes the credible messages to
// memberlist. If memberlist's queue is full, the messages are dropped.
func (c *Checker) ReceiveGossip(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	gossip, err := wire.ParseGossip(payload)
	if err != nil {
		return err
	}
	messages, err := guard.CheckPacket(gossip.Packet, string(from.Name))
	if guard.ProvesMisconduct(err) {
		c.config.Members.QuarantineMember(from, err)
	}
	if err != nil {
		return err
	}
	c.AddEvidence(gossip.Evidence)
	messages, unproven := c.config.Filter.FilterMessages(from, c.config.Members.IsQuarantined(from.Name), messages, time.Now())
	for _, p := range unproven {
		c.askToRefute(p)
	}
	if len(messages) > 0 && c.config.Transport.Deliver(from, messages) {
		c.answerSuspicions(from, messages)
		c.recordStates(messages, false)
	}
	return nil
}

// NewStateReader returns a reader for the part of a member's stream that memberlist may read.
func (c *Checker) NewStateReader(in io.Reader, from *guard.Peer) io.Reader {
	return c.config.Filter.NewStateReader(in, from, c.config.Members.IsQuarantined(from.Name), time.Now(), c.askToRefute)
}

// ReceiveRecords verifies and stores the records and claims from a PacketRecords.
func (c *Checker) ReceiveRecords(_ *guard.Peer, _ wire.PacketType, evidence [][]byte) {
	c.AddEvidence(evidence)
}

// AddEvidence verifies and stores records and claims, and counts forged items. It handles records first,
// because a claim needs the record of its signer.
func (c *Checker) AddEvidence(evidence [][]byte) {
	for _, raw := range evidence {
		if !wire.IsClaim(raw) {
			_, err := c.config.Roster.Admit(raw, c.config.Now())
			c.config.Transport.CountForged(err)
		}
	}
	for _, raw := range evidence {
		if wire.IsClaim(raw) {
			c.config.Transport.CountForged(c.config.Filter.AddClaim(raw, time.Now()))
		}
	}
}

// Claims returns the claims of live nodes and their digest.
func (c *Checker) Claims() wire.Claims { return c.config.Filter.Claims() }

// Forget removes the failure history of a node that the roster has forgotten.
func (c *Checker) Forget(name pki.Name) { c.config.Filter.Forget(name) }
