// Package epochs carries the keys of a cluster through their lives: a keeper makes an epoch,
// every member fetches and uses it, and the one before is forgotten.
package epochs

import (
	"context"
	"crypto"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/clock"
	"github.com/secgossip/secgossip/secgossip/internal/gossip"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/ledger"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Rotator has a node follow the epochs that keepers make and, on a keeper, makes them: when
// the one in use has had its time, when an operator asks, and after a revocation, which it
// signs too.
type Rotator struct {
	config    Config
	ctx       context.Context // ends with the node
	transport Transport

	statements     *slots.Queue[pki.Name, receivedStatements] // epoch statements to learn from
	revocationsIn  *slots.Queue[pki.Name, [][]byte]           // revocations to learn from
	epochsToReport chan struct{}                              // we hold other epochs than before
	epochsToKeep   chan struct{}                              // the same, for the keeper's loop
	progress       chan struct{}                              // a member said how far it is

	rotateMu sync.Mutex // held during a rotation, or a step of one
	signMu   sync.Mutex // held by a step too, and by a keeper that ends what others left
	revokeMu sync.Mutex // held while a revocation is signed and taken in

	followMu    sync.Mutex
	lastPrimary uint64           // the epoch in use that was last followed; guarded by following
	lastEpochs  map[uint64]Event // the epochs held when that was last told, by number; likewise

	inUse atomic.Pointer[epochInUse]

	rotations     atomic.Uint64 // times that another epoch came into use
	statementsBad atomic.Uint64 // packets of epoch statements or revocations that do not pair up
}

// epochInUse is the epoch that this node uses, and since when.
type epochInUse struct {
	number uint64
	since  time.Time
}

// Config is what a Rotator needs of its node.
type Config struct {
	Name       pki.Name
	Signing    crypto.Signer
	Credential func() []byte // the one in force
	Trust      *pki.Trust
	Keyring    *keyring.File
	Logger     *slog.Logger

	RotateEvery time.Duration // how long an epoch is used
	VolumeMark  uint64        // how many datagrams are sealed with it; 0: as many as usual

	Ledger          *ledger.Epochs
	Revocations     *ledger.Revocations
	Clock           *clock.Clock
	Roster          *guard.Roster
	Members         Followers
	EpochQueue      *gossip.Queue // for epoch statements
	RevocationQueue *gossip.Queue // for revocations

	OnEvent   func(Event) // told of each step of an epoch's life on this node
	IsLeaving func() bool // whether this node leaves the cluster
}

// Followers are the members that an epoch is for.
type Followers interface {
	// Peers returns the live members other than this node, by name.
	Peers() []*guard.Peer
	// ExpectedNames names all others that have neither left nor been revoked, by name.
	ExpectedNames() []string
}

// Transport is how members hear of epochs, and say how far they are.
type Transport interface {
	Send(to *guard.Peer, kind wire.PacketType, payload []byte) error
	Report(to *guard.Peer) error
	Sync(ctx context.Context, with memberlist.Address) (transport.State, error)
	Seen(peer *guard.Peer) transport.Seen
	Dials(peer *guard.Peer) bool // whether a stream to it can probably be opened
	Sealed(epoch uint64) uint64
	SetEpochs(primary uint64, held map[uint64]seal.EpochSecret)
}

// New returns a Rotator that does nothing yet. ctx ends with the node.
func New(ctx context.Context, config Config) *Rotator {
	if config.VolumeMark == 0 {
		config.VolumeMark = volumeMark
	}
	return &Rotator{
		config:         config,
		ctx:            ctx,
		statements:     slots.NewQueue[pki.Name, receivedStatements](statementQueue),
		revocationsIn:  slots.NewQueue[pki.Name, [][]byte](statementQueue),
		epochsToReport: make(chan struct{}, 1),
		epochsToKeep:   make(chan struct{}, 1),
		progress:       make(chan struct{}, 1),
	}
}

// Connect gives it the transport, which then has the epochs that are held.
func (r *Rotator) Connect(transport Transport) {
	r.transport = transport
	r.Follow()
}

// Learn learns from packets, and tells keepers how far this node is, until the node closes.
func (r *Rotator) Learn(running *sync.WaitGroup) {
	running.Go(r.statementLoop)
	running.Go(r.revocationLoop)
	running.Go(r.reportLoop)
}

// Rotations counts how often another epoch came into use.
func (r *Rotator) Rotations() uint64 { return r.rotations.Load() }

// BadStatements counts the packets of epoch statements or revocations that do not pair up.
func (r *Rotator) BadStatements() uint64 { return r.statementsBad.Load() }

// wakeReader tells the reader of c, which has room for one, that there is something to do. One
// word is enough for several things.
func wakeReader(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
