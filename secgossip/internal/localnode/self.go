// Package localnode is what a node says about itself: a signed record with its credential, its
// addresses, and whether it is leaving.
package localnode

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Record is the signed record of this node. Whenever what it says changes, a new one with a
// higher sequence takes its place.
type Record struct {
	config    Config
	isLeaving atomic.Bool

	resumeSignal   chan struct{} // holds a token when another boot nonce is needed
	overtakeSignal chan struct{} // holds a token when a later record is needed
	announceSignal chan struct{} // holds a token when the cluster has not been told the record

	publishMu sync.Mutex // held while a record is signed and admitted

	mu            sync.Mutex
	boot          [wire.BootSize]byte // for the next record; new at every start and after Resume
	credential    []byte              // likewise
	endpoints     []netip.AddrPort    // likewise
	sequenceFloor uint64              // the next record has a sequence above this one
	record        wire.Record         // in force: the roster has taken it in
	raw           []byte              // the same, signed
	candidate     []byte              // signed; the roster may refuse it
	problems      retry.Reminder      // why no record could be signed
}

// Config is what a Record needs of its node.
type Config struct {
	Name       pki.Name
	SigningKey crypto.Signer
	Credential []byte
	Cluster    pki.ClusterID
	Version    wire.Version // what the node runs
	Logger     *slog.Logger
	Now        func() time.Time

	Bind      netip.AddrPort                // where the node listens
	IPv4First bool                          // of the addresses found from Bind; otherwise public ones are first
	Advertise []netip.AddrPort              // where others reach it; empty: found from Bind
	Addresses func(only4 bool) []netip.Addr // those of this host

	// Admit puts a record into the roster.
	Admit func(record []byte, now time.Time) (*guard.Peer, error)

	// BootChanged is called when a record with another boot nonce has come into force. Nil is allowed if Resume is
	// never called.
	BootChanged func(boot [wire.BootSize]byte)

	// Announce has memberlist tell the cluster again that this node is alive, with the record
	// as evidence, and waits so long for a member that takes it.
	Announce func(wait time.Duration) error
}

// New returns a record that says nothing yet.
func New(config Config) *Record {
	r := &Record{
		config: config, credential: config.Credential,
		resumeSignal: make(chan struct{}, 1), overtakeSignal: make(chan struct{}, 1), announceSignal: make(chan struct{}, 1),
	}
	var random [8]byte
	rand.Read(random[:])
	r.boot = wire.NewBootNonce(random, config.Version)
	return r
}

// Open signs the first record of a node that listens on a port.
func (r *Record) Open(port uint16) error {
	r.config.Bind = netip.AddrPortFrom(r.config.Bind.Addr(), port)
	if !r.setEndpoints(r.advertisedEndpoints()) {
		return errors.New("this host has no address in the family of --bind: bind to one that it has, or set --advertise")
	}
	if r.config.Bind.Addr().IsUnspecified() && r.Endpoint().Addr().IsLoopback() {
		next := "connect it to a network"
		if r.config.Bind.Addr().Is4() {
			next = "0.0.0.0 is IPv4 alone: for a host with IPv6 remove `bind` from the settings"
		}
		r.config.Logger.Warn("this node is reachable from this host only: the host has no other address that it listens at",
			slog.String("endpoint", r.Endpoint().String()), slog.String("next", next))
	}
	return r.publishAbove(0)
}

// Run signs new records when they are needed, until ctx ends.
func (r *Record) Run(ctx context.Context) {
	look := time.NewTicker(addressCheckInterval)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.resumeSignal:
			r.changeBoot()
			r.logError(r.publishAndAnnounce()) // if it fails, look.C has it repeated
		case <-r.overtakeSignal:
			r.logError(r.publishAbove(0)) // if it fails, look.C has it repeated
		case <-r.announceSignal:
			_ = r.config.Announce(announceTimeout) // else the next sync brings it
		case <-look.C:
			r.checkAddresses()
			if r.isOutdated() {
				r.logError(r.publishAndAnnounce())
			}
		}
	}
}

// isOutdated reports whether the record in force is not what this node has to say: the roster has refused
// a later one, because the clock of this host was wrong, for example.
func (r *Record) isOutdated() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.record.Sequence <= r.sequenceFloor || r.record.Leaving != r.Leaving() || r.record.Boot != r.boot ||
		!slices.Equal(r.record.Endpoints, r.endpoints) || !bytes.Equal(r.record.Credential, r.credential)
}

// logError logs why there is no new record. Package health reports a certificate that is not valid now, with
// the next step.
func (r *Record) logError(err error) {
	if errors.Is(err, pki.ErrExpired) || errors.Is(err, pki.ErrNotYetValid) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.problems.IsDue(err, time.Now()) {
		r.config.Logger.Error("cannot sign the record of this node", slog.Any("error", err))
	}
}

// announceTimeout is how long memberlist waits for a member that takes the news.
const announceTimeout = time.Second

// ObserveRecord hears that the roster holds a record of this node. If it is not the one that was
// signed last, an earlier run of this node had its clock ahead, or a copy of it runs: a
// later record overtakes it.
func (r *Record) ObserveRecord(now *guard.Peer) {
	r.mu.Lock()
	own := now.Digest == sha256.Sum256(r.raw) || now.Digest == sha256.Sum256(r.candidate)
	r.mu.Unlock()
	if !own {
		r.Overtake(now.Record.Sequence)
	}
}

// Overtake has a record signed soon, with a sequence above this one and that of the record in force. The
// next sync brings it to others.
func (r *Record) Overtake(above uint64) {
	r.mu.Lock()
	r.sequenceFloor = max(r.sequenceFloor, above, r.record.Sequence)
	r.mu.Unlock()
	signal(r.overtakeSignal)
}

// Resume requests a record with another boot nonce, because this host may have resumed from a snapshot.
func (r *Record) Resume() { signal(r.resumeSignal) }

// changeBoot draws bytes 4 to 7 of the boot nonce again. The first four bytes stay, because they identify this run in
// events and claims. The time is mixed in, because a snapshot also restores the random generator of the kernel.
func (r *Record) changeBoot() {
	var random [4]byte
	rand.Read(random[:])
	r.mu.Lock()
	defer r.mu.Unlock()
	binary.BigEndian.PutUint32(r.boot[4:], binary.BigEndian.Uint32(random[:])^uint32(r.config.Now().UnixNano()))
}

// signal puts a token into c, which has room for one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Refute signs a record with a sequence above this one at once, and has the cluster told.
func (r *Record) Refute(above uint64) {
	if err := r.publishAbove(above); err != nil {
		r.logError(err)
		return
	}
	signal(r.announceSignal)
}

// RepeatAlive has the cluster told again that this node is alive.
func (r *Record) RepeatAlive() { signal(r.announceSignal) }

// Renew shows the cluster another credential for the same name and keys, which the caller
// has verified.
func (r *Record) Renew(credential []byte) error {
	r.mu.Lock()
	r.credential = credential
	r.mu.Unlock()
	return r.publishAndAnnounce()
}

// Leave signs the last record: it proves to everybody that this node left, and was not
// declared failed by somebody else.
func (r *Record) Leave() error {
	r.isLeaving.Store(true)
	return r.publishAbove(0)
}

// SignLeaveMessage signs that this node leaves for good: Leave was called before.
func (r *Record) SignLeaveMessage() ([]byte, error) {
	r.mu.Lock()
	last := r.record.Sequence
	r.mu.Unlock()
	return wire.SignLeaveMessage(r.config.SigningKey, r.config.Cluster, wire.LeaveMessage{Name: string(r.config.Name), Sequence: last})
}

// Leaving reports whether Leave was called.
func (r *Record) Leaving() bool { return r.isLeaving.Load() }

// publishAndAnnounce signs a record and tells the cluster. If nobody takes it now, the next
// sync brings it.
func (r *Record) publishAndAnnounce() error {
	if err := r.publishAbove(0); err != nil {
		return err
	}
	_ = r.config.Announce(announceTimeout)
	return nil
}

// publishAbove signs a record with a sequence higher than above, and adds it to the roster. Both steps run under one
// lock, because the roster refuses records that arrive out of order. If the roster refuses the record, the former
// record stays in force, because other members would refuse it too.
func (r *Record) publishAbove(above uint64) error {
	r.publishMu.Lock()
	defer r.publishMu.Unlock()
	now := r.config.Now()
	record, err := r.signNextRecord(above, now)
	if err != nil {
		return err
	}
	if _, err := r.config.Admit(r.candidate, now); err != nil {
		return err
	}
	r.mu.Lock()
	hasNewBoot := r.raw != nil && r.record.Boot != record.Boot
	r.record, r.raw = record, r.candidate
	r.mu.Unlock()
	if hasNewBoot {
		r.config.BootChanged(record.Boot)
	}
	return nil
}

// signNextRecord signs the next record, with a sequence higher than above. The roster has not accepted it yet.
func (r *Record) signNextRecord(above uint64, now time.Time) (wire.Record, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	millis := uint64(now.UnixMilli())
	if r.raw != nil && r.record.Boot != r.boot {
		millis = 0 // the clock may have jumped to a wrong time, and a sequence never decreases
	}
	record := wire.Record{
		Name: string(r.config.Name),
		// above counts for this record alone: one that cannot be exceeded must not stand in the way
		// of every later record. The roster takes in no such record, so heard is none.
		Sequence:   max(r.record.Sequence+1, r.sequenceFloor+1, above+1, millis),
		Boot:       r.boot,
		Endpoints:  r.endpoints,
		Credential: r.credential,
		Leaving:    r.Leaving(),
	}
	raw, err := wire.SignRecord(r.config.SigningKey, r.config.Cluster, record)
	if err != nil {
		return wire.Record{}, fmt.Errorf("signing our node record: %w", err)
	}
	r.candidate = raw
	return record, nil
}

// Current returns the signed record in force.
func (r *Record) Current() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.raw
}

// Credential returns the one in force.
func (r *Record) Credential() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.credential
}

// Endpoints are the addresses at which others are told to reach this node, the preferred one
// first.
func (r *Record) Endpoints() []netip.AddrPort {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.endpoints)
}

// Endpoint is the preferred one.
func (r *Record) Endpoint() netip.AddrPort {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.endpoints[0]
}

// Key is the Ed25519 key of this node.
func (r *Record) Key() [32]byte { return [32]byte(r.config.SigningKey.Public().(ed25519.PublicKey)) }

// Boot returns the boot nonce of the record in force, or of the first record before Open.
func (r *Record) Boot() [wire.BootSize]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.raw == nil {
		return r.boot
	}
	return r.record.Boot
}
