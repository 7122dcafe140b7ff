// Package rejoin brings a node back to its cluster by itself: after a restart, and when a
// network or other hosts were down.
//
// The node keeps the records of the nodes it knows on disk, and now and then tries one that is
// not there. Records are signed, so the file can mislead nobody; at worst it names hosts that
// are gone.
package rejoin

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
)

// Finder looks for members that are not there.
type Finder struct {
	config Config
	logger *slog.Logger

	formerAddresses []netip.AddrPort // see tryFormer
	tries           chan struct{}    // holds a token for each node that is being tried
	running         sync.WaitGroup   // those attempts, and keepSaving

	saveMu        sync.Mutex // held while the files change
	unverified    [][]byte   // records of RecordsFile that stay there until a member is met
	savedRecords  [32]byte   // identifies the records in RecordsFile
	savedIssuers  [32]byte   // digest of IssuersFile
	savedAccepted uint64     // pki.Trust.AcceptedCount of AcceptedFile
	savedTags     [32]byte   // digest of TagsFile
}

// Config is what a Finder needs of its node.
type Config struct {
	Name      pki.Name
	Logger    *slog.Logger
	Now       func() time.Time
	State     persist.Folder
	Unwritten *persist.Unwritten
	Trust     Trust
	Roster    Roster
	Self      Self
	Members   Members
	Transport Transport
	// Reach has memberlist exchange its state with the node at an address.
	Reach func(address string) error
}

// Trust knows the issuers of certificates, and what it has accepted of them.
type Trust interface {
	VerifyCredential(credential []byte, now time.Time) (*pki.Credential, error)
	Accepted(revoked bool) []byte
	AcceptedCount() uint64
	Accept(all []byte, now time.Time) error

	Issuers() [][]byte
	AddIssuer(certificate []byte, now time.Time) (added bool, err error)
}

// Roster holds the records of all nodes, this one included.
type Roster interface {
	Admit(record []byte, now time.Time) (*guard.Peer, error)
	// Valid returns the nodes that were not revoked, by name.
	Valid() []*guard.Peer
}

// Self is what this node says about itself.
type Self interface {
	Endpoints() []netip.AddrPort
	Leaving() bool
}

// Members are those that this node knows.
type Members interface {
	// Status returns what memberlist says about a node, nothing if it has not met the node.
	Status(name pki.Name) members.Status
	// IsExpected reports whether a node is a member that has neither left for good nor been removed.
	IsExpected(name pki.Name) bool
	// ExpectNode makes a node a member that is known from an earlier run.
	ExpectNode(name pki.Name)
	// MemberTags returns the tags that a member had last.
	MemberTags(name pki.Name) map[string]string
	// RestoreTags stores the tags that a member had in an earlier run.
	RestoreTags(name pki.Name, last map[string]string)
	// Count returns how many are alive, this node included.
	Count() int
	// Peers returns the other live members, by name.
	Peers() []*guard.Peer
	// Random returns up to so many of them in random order.
	Random(count int) []*guard.Peer
}

// Transport knows which nodes are heard, and where.
type Transport interface {
	// Quiet returns how long ago the last packet of a node came, false if none did.
	Quiet(p *guard.Peer) (time.Duration, bool)
	// TakenOver returns the address of a node where the latest dial met another one.
	TakenOver(p *guard.Peer) (netip.AddrPort, bool)
	Seen(p *guard.Peer) transport.Seen
	// Starved reports whether this node lacked processor time of late.
	Starved(now time.Time) bool
}

const (
	// Interval is how often absent nodes are tried: twice before anybody would be
	// missed who is back for ten seconds.
	Interval = 2 * time.Second

	// recentPacketAge is how long after its last packet a node counts as heard: until we have looked
	// twice.
	recentPacketAge = 2 * Interval

	// rejoinStagger is how soon a node that starts tries the next of those it knows: those that are
	// gone must not keep it from those that are there.
	rejoinStagger = 250 * time.Millisecond

	// FreshFor is how long after its start a node also tries those that are there. Until each
	// has the other's new record no packet passes between them, so after a power cut gossip
	// about one may miss another that starts at the same time.
	FreshFor = 10 * time.Second

	// starvedRounds is how many intervals pass between two tries of a member that lacks processor time. Where a hundred
	// agents start on one host, their tries at each other would otherwise take all that there is, for good. Gossip
	// brings most of the news.
	starvedRounds = 10

	// maxTries is how many nodes are tried at a time.
	maxTries = 8
)

// New returns a Finder that knows nobody yet.
func New(config Config) *Finder {
	return &Finder{config: config, logger: config.Logger, tries: make(chan struct{}, maxTries)}
}

// Run goes back to the cluster of an earlier run, and then tries absent nodes, until ctx ends
// or the node leaves. It also saves what Load reads.
func (f *Finder) Run(ctx context.Context) {
	defer f.running.Wait()
	f.running.Go(func() { f.keepSaving(ctx) })
	begin := time.Now()
	f.rejoinKnownNodes(ctx)
	former := retry.NewTimer(Interval, formerPause)
	if f.hasUnverified() {
		former.Failed()
	}
	reconnect := time.NewTicker(Interval)
	defer reconnect.Stop()
	omitted := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-former.C:
			former.Succeeded()
			if f.isAlone() && time.Since(begin) < pki.ReturnTime { // after that, the other nodes are gone for good
				f.readmit()
				f.tryFormer()
				former.Failed()
			}
		case <-reconnect.C:
			if omitted++; omitted < starvedRounds && !f.isAlone() && f.config.Transport.Starved(time.Now()) {
				continue
			}
			omitted = 0
			to := f.nextAbsent()
			if to == nil && time.Since(begin) < FreshFor {
				for _, p := range f.config.Members.Random(1) {
					to = p
				}
			}
			if to == nil {
				continue
			}
			select {
			case f.tries <- struct{}{}:
				f.startTry(func() bool { return f.tryToReach(to) }, nil)
			default: // they all wait for hosts that do not answer
			}
		}
	}
}

// rejoinKnownNodes tries the nodes known from an earlier run, until one is reached, another has joined this node, or all were
// tried.
func (f *Finder) rejoinKnownNodes(ctx context.Context) {
	absent := f.absentNodes()
	reached := make(chan struct{}, len(absent))
	for _, p := range absent {
		if !f.isAlone() {
			return
		}
		select {
		case f.tries <- struct{}{}:
			f.startTry(func() bool { return f.tryToReach(p) }, reached)
		case <-reached:
			return
		case <-ctx.Done():
			return
		}
		select {
		case <-reached:
			return
		case <-ctx.Done():
			return
		case <-time.After(rejoinStagger):
		}
	}
}

// startTry calls reach in a goroutine, for which the caller has put a token into tries. It tells
// reached about a success.
func (f *Finder) startTry(reach func() bool, reached chan<- struct{}) {
	f.running.Go(func() {
		defer func() { <-f.tries }()
		if !f.config.Self.Leaving() && reach() && reached != nil {
			reached <- struct{}{}
		}
	})
}

// nextAbsent picks the absent node that this node tries now, nil if it tries none. One whose packets
// come is there, whatever memberlist says: we missed the news that it is back, which gossip does
// not repeat. It is tried without waiting for our turn.
func (f *Finder) nextAbsent() *guard.Peer {
	absent := f.absentNodes()
	for _, p := range absent {
		if quiet, ok := f.config.Transport.Quiet(p); ok && quiet < recentPacketAge {
			return p
		}
	}
	if !f.shouldTryNow(len(absent)) {
		return nil
	}
	return absent[0]
}

// shouldTryNow decides by chance whether this node tries an absent node now. All live members decide
// alike, so that together they try as many as are absent, in a large cluster too. A node that is
// alone tries each time.
func (f *Finder) shouldTryNow(absent int) bool {
	return absent > 0 && rand.IntN(max(1, f.config.Members.Count())) < absent
}

// absentNodes returns the nodes to look for, in random order: those that failed, and those known
// from an earlier run that were not met in this one. Of the latter, those that had left come
// last, and only for a node that is alone: all may have been shut down together. The one that
// left first still has the others on record as alive, and looks for them.
func (f *Finder) absentNodes() []*guard.Peer {
	var absent, left []*guard.Peer
	live := f.config.Members.Peers()
	for _, p := range f.config.Roster.Valid() {
		if len(live) > 0 && live[0] == p { // both are by name: nearly all are passed over here
			live = live[1:]
			continue
		}
		status := f.config.Members.Status(p.Name)
		switch {
		case p.Name == f.config.Name, status == members.StatusAlive, status == members.StatusLeft:
		case !p.Record.Leaving:
			absent = append(absent, p)
		case status == "" && f.isAlone():
			left = append(left, p)
		}
	}
	shuffle := func(list []*guard.Peer) {
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	shuffle(absent)
	shuffle(left)
	return append(absent, left...)
}

// isAlone reports whether no other member is alive.
func (f *Finder) isAlone() bool { return f.config.Members.Count() <= 1 }

// tryToReach tries to join by a known node, or by a node that is now where members were: addresses
// may have been reassigned.
func (f *Finder) tryToReach(p *guard.Peer) bool {
	before := f.config.Members.Status(p.Name)
	err := f.config.Reach(string(p.Name) + "/" + p.Virtual.String())
	if err == nil {
		if before != members.StatusAlive {
			f.logger.Debug("node is reachable again", slog.String("node", string(p.Name)))
		}
		return true
	}
	f.logger.Debug("node is still away", slog.String("node", string(p.Name)), slog.Any("error", err))
	var reassigned []netip.AddrPort
	if endpoint, ok := f.config.Transport.TakenOver(p); ok {
		reassigned = append(reassigned, endpoint)
	}
	if f.isAlone() {
		reassigned = append(reassigned, f.sampleFormerAddresses()...)
	}
	return f.reachAny(reassigned)
}

// reachAny tries to join by addresses at which members may be now.
func (f *Finder) reachAny(addresses []netip.AddrPort) bool {
	for _, endpoint := range addresses {
		if f.isKnownAt(endpoint) {
			continue
		}
		if f.config.Reach(endpoint.String()) == nil && !f.isAlone() {
			f.logger.Info("a member answered at a former address", slog.String("address", endpoint.String()))
			return true
		}
	}
	return false
}

// isKnownAt reports whether this node or a live member is at an endpoint.
func (f *Finder) isKnownAt(endpoint netip.AddrPort) bool {
	return slices.Contains(f.config.Self.Endpoints(), endpoint) || slices.ContainsFunc(f.config.Members.Peers(), func(p *guard.Peer) bool {
		return f.config.Transport.Seen(p).Endpoint == endpoint
	})
}
