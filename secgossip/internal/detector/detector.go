// Package detector detects which members are alive. A [Detector] runs an unmodified hashicorp/memberlist over
// the encrypted transport, and lets it accept only nodes that have a signed record.
package detector

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// Detector wraps memberlist for one node and implements its delegates.
type Detector struct {
	settings   *memberlist.Config
	config     Config
	ctx        context.Context // canceled when the node closes
	list       *memberlist.Memberlist
	leaveGuard leaveGuard
}

// Config holds the dependencies of a Detector.
type Config struct {
	Name      pki.Name
	Logger    *slog.Logger
	Transport Transport
	Roster    Roster
	Members   Members
	Tags      func() map[string]string
	ShutOut   func() bool // reports whether the cluster rejects this node
}

// Transport carries the packets and streams of memberlist.
type Transport interface {
	memberlist.NodeAwareTransport
	// RegisterSeed makes dials to a join address use ctx and the address's IPv6 zone, until end is called. end
	// returns the error of these dials.
	RegisterSeed(ctx context.Context, at netip.AddrPort) (end func() error)
}

// Roster holds the records of all nodes, including this node.
type Roster interface {
	Get(name pki.Name) *guard.Peer
	GetByAddr(virtual netip.Addr) *guard.Peer
	ValidPeers() []*guard.Peer // returns the nodes that are not revoked
	IsRevoked(p *guard.Peer) bool
	CheckAlive(name string, addr net.IP, port uint16) error
}

// Members receives memberlist's notifications about joins, leaves, updates and pings.
type Members interface {
	memberlist.EventDelegate
	memberlist.PingDelegate
}

// protocol is the delegate protocol version that memberlist advertises.
const protocol = 1

// New returns a Detector that uses the timings in settings. Call Start to run it.
func New(settings *memberlist.Config) *Detector { return &Detector{settings: settings} }

// MaxSuspicionTimeout returns the longest time for which memberlist suspects a member, in a cluster of the
// given size.
func (d *Detector) MaxSuspicionTimeout(members int) time.Duration {
	scale := max(1, math.Log10(max(1, float64(members))))
	shortest := time.Duration(float64(d.settings.SuspicionMult) * scale * float64(d.settings.ProbeInterval))
	return time.Duration(d.settings.SuspicionMaxTimeoutMult) * shortest
}

// Start starts memberlist. ctx must be canceled when the node closes.
func (d *Detector) Start(ctx context.Context, config Config) (err error) {
	d.config, d.ctx = config, ctx
	s := d.settings
	s.Name, s.Transport = string(config.Name), config.Transport
	s.Delegate, s.Alive, s.Events, s.Ping = d, d, d, config.Members
	s.DelegateProtocolMin, s.DelegateProtocolMax, s.DelegateProtocolVersion = protocol, protocol, protocol
	s.Logger = log.New(newLogWriter(d), "", 0)
	d.list, err = memberlist.Create(s)
	return err
}

// Reach runs a memberlist push/pull with the node at address.
func (d *Detector) Reach(address string) error {
	_, err := d.list.Join([]string{address})
	return err
}

// Announce broadcasts a new alive message with the current record and tags of this node. It waits at most
// wait for the broadcast to be sent.
func (d *Detector) Announce(wait time.Duration) error { return d.list.UpdateNode(wait) }

// LeaveTimeout is how long Leave waits for the leave message to be sent.
const LeaveTimeout = 5 * time.Second

// Leave broadcasts that this node is leaving. It returns an error only if the node is already closed.
func (d *Detector) Leave() error {
	closed, err := d.leaveGuard.leaveMemberlist(d.ctx, func() error { return d.list.Leave(LeaveTimeout) })
	if closed {
		return errors.New("the node was closed before it had left")
	}
	if err != nil {
		// The broadcast timed out, because the other members are unreachable or are leaving too.
		d.config.Logger.Warn("no member received the leave message", slog.Any("error", err))
	}
	return nil
}

// Close stops memberlist. The context passed to Start must already be canceled.
func (d *Detector) Close() error {
	d.leaveGuard.barrier()
	if d.list == nil {
		return nil
	}
	return d.list.Shutdown()
}

// Health returns memberlist's health score. It is 0 for a healthy node and grows when the node misses probe
// deadlines.
func (d *Detector) Health() int { return d.list.GetHealthScore() }
