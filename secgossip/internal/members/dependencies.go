package members

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
)

// Roster holds the records of all nodes, this one included.
type Roster interface {
	Get(name pki.Name) *guard.Peer
	GetByAddr(virtual netip.Addr) *guard.Peer
	Peers() []*guard.Peer
	// ValidPeers returns the nodes that are not revoked, sorted by name.
	ValidPeers() []*guard.Peer
	IsRevoked(p *guard.Peer) bool
	CheckAlive(name string, addr net.IP, port uint16) error
	Admit(record []byte, now time.Time) (*guard.Peer, error)
	// Forget removes a node, and must cause a call of List.ForgetMember. So must the replacement of a node in
	// a full roster.
	Forget(name pki.Name, now time.Time)
}

// LocalNode manages the record of the local node.
type LocalNode interface {
	Endpoints() []netip.AddrPort
	IsLeaving() bool
	// Refute signs and announces a record whose sequence number is higher than above.
	Refute(above uint64)
	// Overtake schedules the signing of a record whose sequence number is higher than above.
	Overtake(above uint64)
}

// Transport carries the packets and streams of memberlist, and reports the connectivity of each member.
type Transport interface {
	memberlist.NodeAwareTransport
	// RegisterSeed makes dials to a join address use ctx and the address's IPv6 zone, until end is called. end
	// returns the error of these dials.
	RegisterSeed(ctx context.Context, at netip.AddrPort) (end func() error)
	// Pull downloads the data with this digest and size from a member.
	Pull(ctx context.Context, from *guard.Peer, digest [32]byte, size int) ([]byte, error)

	PeerStatus(*guard.Peer) transport.PeerStatus
	// IdleTime returns the time since the last packet from a node. It returns false if no packet has arrived.
	IdleTime(p *guard.Peer) (time.Duration, bool)
	// ReassignedEndpoint returns the address of a node if a different node answered the latest dial to that address.
	ReassignedEndpoint(p *guard.Peer) (netip.AddrPort, bool)
	// IsStarved reports whether this node was recently short of CPU time.
	IsStarved(now time.Time) bool
}
