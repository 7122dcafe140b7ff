package members

import (
	"net/netip"
	"time"
)

// Status is the status of a member as this node sees it.
type Status string

// These are the statuses of a member. Serf has only alive, leaving, left and failed.
const (
	StatusAlive   Status = "alive"
	StatusSuspect Status = "suspect" // missed a probe, and has some seconds to refute the suspicion
	StatusFailed  Status = "failed"
	StatusLeaving Status = "leaving" // has announced its leave, but is still running
	StatusLeft    Status = "left"
	StatusEvicted Status = "evicted" // a keeper revoked the member's identity
)

// Statuses lists all values of Status.
var Statuses = []Status{StatusAlive, StatusSuspect, StatusFailed, StatusLeaving, StatusLeft, StatusEvicted}

// IsLive reports whether the status is alive, suspect or leaving.
func (s Status) IsLive() bool { return s == StatusAlive || s == StatusSuspect || s == StatusLeaving }

// Path is the route by which packets travel from this node to a member. It is empty for this node, for
// members that are not alive, and for members that only other nodes can reach.
type Path string

// These are the values of Path.
const (
	PathUDP    Path = "udp"
	PathStream Path = "stream" // TCP, while UDP to the member is blocked

	PathForwarded Path = "forwarded" // through other members, while UDP and TCP are blocked
)

// Member is a node as this node sees it. Package secgossip describes its fields.
type Member struct {
	Name     string
	Endpoint netip.AddrPort // address of the member; invalid if unknown
	Tags     map[string]string
	Status   Status
	Epoch    uint64   // epoch of the member's last packet; 0 if none has arrived
	Key      [32]byte // Ed25519 key of the member
	Keeper   bool
	Path     Path
	Sequence uint64 // sequence number of the member's newest record
	Flapping bool   // the member recently failed and rejoined several times
	Protocol string // protocol version, such as 1.1
	Release  string // program version, such as 1.2.3; empty if unknown

	Signed time.Time // when the member's certificate was issued or last renewed
	Until  time.Time // when the member's certificate expires
	State  State     // a more detailed form of Status
	Since  time.Time // when State last changed

	// Overdue reports whether the certificate should have been renewed by now, because less than a third of
	// its lifetime is left.
	Overdue bool

	// Temporary reports whether the host may disappear at any time, as in an autoscaling group.
	Temporary bool
}
