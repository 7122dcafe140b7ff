// Package failurereport checks what members say about each other before memberlist reads it, and has each member that is
// suspected say itself that it is alive.
//
// guard.Filter decides which message is credible. This package asks where nothing is proven: it sends suspected members
// the suspicion, passes on their answers, and looks whether their agents still run.
package failurereport

import (
	"context"
	"crypto/rand"
	"io"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Checker stands between the transport and memberlist.
type Checker struct {
	config     Config
	suspects   suspects
	refutation refutation
	wake       chan struct{} // for Run: somebody is suspected
}

// Config is what a Checker needs of its node.
type Config struct {
	Name          pki.Name
	Filter        *guard.Filter
	Roster        *guard.Roster
	LocalNode     LocalNode
	Members       Members
	Transport     Transport
	ProbeInterval time.Duration    // memberlist's
	Now           func() time.Time // this host's clock, for certificates
}

// LocalNode is this node.
type LocalNode interface {
	// RepeatAlive has memberlist say again that this node is alive. It does not block.
	RepeatAlive()
}

// Members keeps how each member is. None of this blocks.
type Members interface {
	// RecordClaims takes what the memberlist of this node sends about who is suspect or alive, and what it is told about who
	// is alive.
	RecordClaims(messages []guard.Message)
	// QuarantineMember notes that a member has sealed for this node what no honest member sends.
	QuarantineMember(from *guard.Peer, err error)
	// IsQuarantined reports whether nothing is believed that a member says about others.
	IsQuarantined(name pki.Name) bool
}

// Transport sends packets to members, and messages to memberlist.
type Transport interface {
	Send(to *guard.Peer, kind wire.PacketType, payload []byte) error
	// SendUntracked sends a packet of memberlist with its evidence. It may get lost, and does not count as use of the path.
	SendUntracked(to *guard.Peer, packet []byte, evidence [][]byte)
	// Deliver hands messages of a member to memberlist. It is false if memberlist does not keep up.
	Deliver(from *guard.Peer, messages []guard.Message) bool
	// RefusesConnections reports whether a member's host refuses a connection, at each endpoint.
	RefusesConnections(ctx context.Context, member *guard.Peer) bool
	// IsStarved reports whether this node lacked processor time of late.
	IsStarved(now time.Time) bool
	// CountForged counts err, if it says that evidence was forged.
	CountForged(err error)
	// RunInBackground runs f, whose context ends with the transport.
	RunInBackground(f func(ctx context.Context)) bool
}

// New returns the Checker of a node.
func New(config Config) *Checker { return &Checker{config: config, wake: make(chan struct{}, 1)} }

// TrackSentPacket takes note of a packet that memberlist sends to a member. It returns the evidence that goes with it, so that
// the receiver need not believe this node, and requests that go beside it.
func (c *Checker) TrackSentPacket(to *guard.Peer, packet []byte) (evidence [][]byte, requests []wire.Vouch) {
	messages, err := guard.CheckPacket(packet, "")
	if err != nil {
		return nil, nil // the receiver will judge what our own memberlist wrote
	}
	evidence = c.config.Filter.TrackMessages(to, messages, time.Now())
	c.refutation.recordOwnState(c.config.Name, messages)
	c.recordStates(messages, true)
	return evidence, c.config.Filter.NewVouchRequests(to, messages, rand.Read)
}

// ReceiveGossip checks a packet of a member's memberlist with the evidence beside it, and hands on what our own memberlist
// may read. When that does not keep up, the packet is dropped, as a network would.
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

// NewStateReader returns what memberlist may read of a stream of a member.
func (c *Checker) NewStateReader(in io.Reader, from *guard.Peer) io.Reader {
	return c.config.Filter.NewStateReader(in, from, c.config.Members.IsQuarantined(from.Name), time.Now(), c.askToRefute)
}

// ReceiveRecords takes in records and claims that a member has sent ahead of a packet.
func (c *Checker) ReceiveRecords(_ *guard.Peer, _ wire.PacketType, evidence [][]byte) {
	c.AddEvidence(evidence)
}

// AddEvidence takes in records and then claims, which are about nodes with a record. It counts those that nobody honest passes
// on.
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

// Forget drops what is held against a node that the roster has forgotten.
func (c *Checker) Forget(name pki.Name) { c.config.Filter.Forget(name) }
