package values

import (
	"context"
	"crypto"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/pace"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// announceInterval is the time between two digests to a random member while no value changes.
	announceInterval = 15 * time.Second

	// After a change, a host sends its digest to fanout members in each of spreadRounds rounds. The rounds are
	// spreadPause apart.
	fanout       = 3
	spreadRounds = 4
	spreadPause  = 200 * time.Millisecond

	// syncTimeout limits the stream on which two members send each other their values.
	syncTimeout = 3 * time.Second

	// syncPause is the pause after a sync that changed no value, so that wrong digests cannot keep a host busy.
	syncPause = time.Second

	// StartWait limits how long handlers wait at startup for the first sync of values with other members.
	StartWait = 2 * time.Minute

	// lagLimit is how long the digests of members may differ from the local digest before IsLagging reports it.
	lagLimit = 2 * time.Minute
)

// Config holds the identity of a node and the dependencies of its Exchange.
type Config struct {
	Name       pki.Name
	SigningKey crypto.Signer
	Credential func() []byte // the current credential of this node
	Trust      *pki.Trust
	Logger     *slog.Logger
	Now        func() time.Time // the cluster's time
	Store      *Store
	Members    *members.List
	Transport  *transport.Transport

	// AwaitTrustList returns an error if this node lacks the trust list under which a client was issued.
	AwaitTrustList func(ctx context.Context, client *rpcauth.Token) error

	// OnChange receives each new value. It is also called without values when handlers may start or must stop. It
	// must not block.
	OnChange func(news []*Value)
}

// Exchange keeps the values of this host equal to those of the other members, and passes the requests of clients to
// a keeper.
type Exchange struct {
	config   Config
	ctx      context.Context // ends with the node
	verifier func() *rpcauth.Verifier

	isCurrent  atomic.Bool               // the first sync of this run has finished or timed out
	lagBegin   atomic.Pointer[time.Time] // since when digests differ; reset by an equal digest or a changed value
	changeCh   chan struct{}             // signals that the digest should be sent to members soon
	candidates chan *guard.Peer          // holds a member whose digest differs
}

// NewExchange returns an Exchange and registers it with the transport. Call Run when the transport has started.
func NewExchange(ctx context.Context, config Config) *Exchange {
	x := &Exchange{
		config: config, ctx: ctx, changeCh: make(chan struct{}, 1), candidates: make(chan *guard.Peer, 1),
		verifier: sync.OnceValue(func() *rpcauth.Verifier { return rpcauth.NewVerifier(config.Trust) }),
	}
	config.Transport.HandlePackets(x.receiveDigest, wire.PacketValuesDigest)
	config.Transport.HandleStreams(x.serveStream, wire.PurposeValues)
	return x
}

// IsCurrent reports whether this host has synced its values with other members in this run, or has given up after
// StartWait. Until then, a stored value may be outdated, so handlers must not run for it.
func (x *Exchange) IsCurrent() bool { return x.isCurrent.Load() }

// IsLagging reports whether members have had other values for a while, which this host could not obtain.
func (x *Exchange) IsLagging() bool {
	begin := x.lagBegin.Load()
	return begin != nil && time.Since(*begin) > lagLimit && len(x.config.Members.Peers()) > 0
}

// Recheck applies new revocations and trust lists to the stored values.
func (x *Exchange) Recheck() {
	x.config.Store.removeInvalidated()
	if !x.config.Store.isEmpty() {
		x.announceSoon() // a keeper may have to sign values again
	}
	x.config.OnChange(nil)
}

// Run exchanges values with members until ctx ends.
func (x *Exchange) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { x.syncCandidates(ctx) })
	running.Go(func() { x.syncAtStartup(ctx) })
	for rounds := 0; ; rounds = max(0, rounds-1) {
		pause := announceInterval
		if rounds > 0 {
			pause = spreadPause
		}
		select {
		case <-ctx.Done():
			return
		case <-x.changeCh:
			rounds = spreadRounds
		case <-time.After(pause):
		}
		x.renewSignatures()
		count, digest := 1, x.config.Store.digest()
		if rounds > 0 {
			count = fanout
		}
		for _, member := range x.pickMembers(count) {
			_ = x.config.Transport.Send(member, wire.PacketValuesDigest, digest[:]) // the next digest replaces a lost digest
		}
	}
}

// syncAtStartup waits until this host has compared its values with the live keepers and some other hosts. It gives
// up after StartWait. A host without values only sends its digest, so that a cluster without values opens no stream.
func (x *Exchange) syncAtStartup(ctx context.Context) {
	defer x.markStartupSyncDone()
	isAnnounced := false
	for deadline := time.Now().Add(StartWait); time.Now().Before(deadline) && !x.IsCurrent(); {
		hasValues, hasPeers := !x.config.Store.isEmpty(), len(x.config.Members.Peers()) > 0
		pause := spreadPause
		switch {
		case hasValues && hasPeers:
			if x.syncWithKeepersAndSample(ctx) {
				return
			}
			pause = syncPause
		case hasValues && len(x.config.Members.ExpectedNames()) == 0 && x.IsKeeper():
			return // this host is the whole cluster
		case hasPeers && !isAnnounced:
			isAnnounced = true
			x.announceSoon()
		}
		if !retry.Sleep(ctx, pause) {
			return
		}
	}
}

func (x *Exchange) markStartupSyncDone() {
	if x.ctx.Err() == nil && !x.isCurrent.Swap(true) {
		x.config.OnChange(nil)
	}
}

// syncWithKeepersAndSample syncs with the live keepers and with random members at the same time. It reports whether all answered.
func (x *Exchange) syncWithKeepersAndSample(ctx context.Context) bool {
	members := x.liveKeepers()
	for _, member := range x.pickMembers(fanout) {
		if !slices.ContainsFunc(members, func(keeper *guard.Peer) bool { return keeper.Name == member.Name }) {
			members = append(members, member)
		}
	}
	errs := make([]error, len(members))
	var running sync.WaitGroup
	for i, member := range members {
		running.Go(func() { errs[i] = x.syncWith(ctx, member) })
	}
	running.Wait()
	return errors.Join(errs...) == nil
}

func storesValues(member *guard.Peer) bool { return member.Record.Version().HasFeature(wire.Values) }

// pickMembers returns up to count random live members that store values.
func (x *Exchange) pickMembers(count int) []*guard.Peer {
	members := x.config.Members.RandomPeers(count)
	if slices.ContainsFunc(members, func(member *guard.Peer) bool { return !storesValues(member) }) {
		members = slices.DeleteFunc(x.config.Members.RandomPeers(wire.MaxRecords), func(member *guard.Peer) bool { return !storesValues(member) })
	}
	return members[:min(count, len(members))]
}

// liveKeepers returns the other live keepers that store values.
func (x *Exchange) liveKeepers() (keepers []*guard.Peer) {
	for _, member := range x.config.Members.Peers() {
		if storesValues(member) && x.config.Trust.IsKeeper(member.Credential) {
			keepers = append(keepers, member)
		}
	}
	return keepers
}

// receiveDigest queues a sync with a member whose digest differs from the local digest.
func (x *Exchange) receiveDigest(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	if len(payload) != wire.ValuesDigestSize {
		return guard.ErrMalformed
	}
	if [32]byte(payload) == x.config.Store.digest() {
		x.lagBegin.Store(nil)
		return nil
	}
	x.lagBegin.CompareAndSwap(nil, new(time.Now()))
	select {
	case x.candidates <- from:
	default:
	}
	return nil
}

// syncCandidates syncs with the members that receiveDigest queues, until ctx ends.
func (x *Exchange) syncCandidates(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case member := <-x.candidates:
			before := x.config.Store.digest()
			if err := x.syncWith(ctx, member); err != nil {
				x.config.Logger.Debug("cannot compare values", slog.String("node", string(member.Name)), slog.Any("error", err))
			}
			if x.config.Store.digest() == before {
				retry.Sleep(ctx, syncPause)
			}
		}
	}
}

// syncWith sends all values to a member, and merges the values of that member.
func (x *Exchange) syncWith(ctx context.Context, member *guard.Peer) error {
	return x.config.Transport.WithStream(ctx, member, wire.PurposeValues, syncTimeout, func(conn net.Conn) error {
		if err := writeValues(conn, x.config.Store.List()...); err != nil {
			return err
		}
		items, err := readValues(conn)
		if err == nil {
			x.publishChanges(x.config.Store.merge(items, x.config.Now())...)
		}
		return err
	})
}

// serveStream answers the stream of a member: a sync, or the request of a client.
func (x *Exchange) serveStream(conn net.Conn, _ *guard.Peer) error {
	kind, body, err := wire.ReadFrame(conn, wire.FrameValues, wire.FrameValueRequest)
	if err != nil {
		return err
	}
	if kind == wire.FrameValueRequest {
		return x.serveRequest(conn, body)
	}
	items, err := wire.BatchValues.Parse(body)
	if err != nil {
		return err
	}
	x.publishChanges(x.config.Store.merge(items, x.config.Now())...)
	return writeValues(conn, x.config.Store.List()...)
}

// publishChanges forwards newly stored values to the node and to other members.
func (x *Exchange) publishChanges(changes ...change) {
	if len(changes) == 0 {
		return
	}
	var news []*Value
	for _, c := range changes {
		if c.formerValue == nil || c.formerValue.ID != c.value.ID { // otherwise only the signature is new
			news = append(news, c.value)
		}
	}
	x.lagBegin.Store(nil)
	x.config.OnChange(news)
	x.announceSoon()
}

func (x *Exchange) announceSoon() { pace.WakeLoop(x.changeCh) }

func writeValues(conn net.Conn, values ...*Value) error {
	body, err := wire.BatchValues.Append(nil, EncodeItems(values...))
	if err != nil {
		return err
	}
	return wire.WriteFrame(conn, wire.FrameValues, body)
}

func readValues(conn net.Conn) ([][]byte, error) {
	_, body, err := wire.ReadFrame(conn, wire.FrameValues)
	if err != nil {
		return nil, err
	}
	return wire.BatchValues.Parse(body)
}
