// Package detector finds out which members are alive. It runs hashicorp/memberlist, unmodified,
// over a transport of ours, and has it believe only in nodes that have shown a record.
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

// Detector is memberlist, as a node uses it.
type Detector struct {
	settings   *memberlist.Config
	config     Config
	ctx        context.Context // ends with the node
	list       *memberlist.Memberlist
	leaveGuard leaveGuard
}

// Config is what a Detector needs of its node.
type Config struct {
	Name      pki.Name
	Logger    *slog.Logger
	Transport Transport
	Roster    Roster
	Members   Members
	Tags      func() map[string]string
	ShutOut   func() bool // whether the others do not accept this node
}

// Transport carries what memberlist sends.
type Transport interface {
	memberlist.NodeAwareTransport
	// Seed has dials to an address end with ctx, and use the link that it names, until end is called.
	Seed(ctx context.Context, at netip.AddrPort) (end func() error)
}

// Roster holds the records of all nodes, this one included.
type Roster interface {
	Get(name pki.Name) *guard.Peer
	At(virtual netip.Addr) *guard.Peer
	Valid() []*guard.Peer // that were not revoked
	Revoked(p *guard.Peer) bool
	CheckAlive(name string, addr net.IP, port uint16) error
}

// Members is told who joins and who is gone.
type Members interface {
	memberlist.EventDelegate
	memberlist.PingDelegate
}

// protocol is the version of our messages, in memberlist's delegate version.
const protocol = 1

// New returns a Detector with the timings of the settings.
func New(settings *memberlist.Config) *Detector { return &Detector{settings: settings} }

// MaxSuspicionTimeout returns how long memberlist suspects a member at most, among so many: by then it has
// failed or is alive again.
func (d *Detector) MaxSuspicionTimeout(members int) time.Duration {
	scale := max(1, math.Log10(max(1, float64(members))))
	shortest := time.Duration(float64(d.settings.SuspicionMult) * scale * float64(d.settings.ProbeInterval))
	return time.Duration(d.settings.SuspicionMaxTimeoutMult) * shortest
}

// Start begins to look for members and their failures. ctx ends with the node.
func (d *Detector) Start(ctx context.Context, config Config) (err error) {
	d.config, d.ctx = config, ctx
	s := d.settings
	s.Name, s.Transport = string(config.Name), config.Transport
	s.Delegate, s.Alive, s.Events, s.Ping = d, d, d, config.Members
	s.DelegateProtocolMin, s.DelegateProtocolMax, s.DelegateProtocolVersion = protocol, protocol, protocol
	s.Logger = log.New(&logWriter{Detector: d}, "", 0)
	d.list, err = memberlist.Create(s)
	return err
}

// Reach has memberlist exchange its state with the node at an address.
func (d *Detector) Reach(address string) error {
	_, err := d.list.Join([]string{address})
	return err
}

// Announce tells the cluster again that this node is alive, with its record and tags as they are
// now. It waits so long for a member that takes it.
func (d *Detector) Announce(wait time.Duration) error { return d.list.UpdateNode(wait) }

// LeaveTimeout is how long Leave waits for somebody to hear it.
const LeaveTimeout = 5 * time.Second

// Leave tells the others that this node leaves. It is an error only if the node was closed
// before.
func (d *Detector) Leave() error {
	closed, err := d.leaveGuard.leaveMemberlist(d.ctx, func() error { return d.list.Leave(LeaveTimeout) })
	if closed {
		return errors.New("the node was closed before it had left")
	}
	if err != nil {
		// Nobody took it: the others are leaving too, or cannot be reached.
		d.config.Logger.Warn("no member has heard that this node leaves", slog.Any("error", err))
	}
	return nil
}

// Close stops memberlist. The context must have ended.
func (d *Detector) Close() error {
	d.leaveGuard.barrier()
	if d.list == nil {
		return nil
	}
	return d.list.Shutdown()
}

// Health returns memberlist's own score: 0 if this node answers in time, and more the slower it
// is.
func (d *Detector) Health() int { return d.list.GetHealthScore() }
