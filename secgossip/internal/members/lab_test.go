package members

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/gossip"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/local"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/transport"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// lab is the List of node a with fake dependencies. It needs no memberlist, sockets or certificates.
type lab struct {
	*List
	world *fakeNode
}

// unusedMethods completes a fake. A call of a method that the fake lacks panics.
type unusedMethods struct {
	Roster
	LocalNode
	Transport
}

// fakeNode implements the dependencies of a List.
type fakeNode struct {
	unusedMethods
	gossip *gossip.Queue // queue of removals

	mu             sync.Mutex
	records        map[pki.Name]*guard.Peer
	revokedNames   map[pki.Name]bool
	validRemovals  map[string]Removal   // valid removals, by their raw form
	paths          transport.PeerStatus // result of PeerStatus for every member
	observedEvents []string             // events that the observer has received
	list           *List
	refutations    []uint64
	overtakeCount  int
	acks           []pki.Name

	beforeNextChange func() // runs while the next member event waits in the queue
}

// newTestSelf returns a node without keys, whose log is discarded.
func newTestSelf(name pki.Name) local.Self {
	return local.Self{Name: name, Logger: slog.New(slog.DiscardHandler), Now: time.Now}
}

// announcerFunc is an Announcer.
type announcerFunc func(wait time.Duration) error

func (f announcerFunc) Announce(wait time.Duration) error { return f(wait) }

// inLab runs a test in virtual time on node a, whose members b and d are alive.
func inLab(t *testing.T, story func(t *testing.T, l lab)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &fakeNode{
			gossip:  gossip.New(gossip.Config{}).AddQueue(wire.PacketRemovals, gossip.NoFallback),
			records: make(map[pki.Name]*guard.Peer), revokedNames: make(map[pki.Name]bool), validRemovals: make(map[string]Removal),
		}
		l := lab{world: w, List: New(Config{
			Self: newTestSelf("a"), Roster: w, LocalNode: w, Transport: w, Verifier: w, Observer: w, Removals: w.gossip,
			Files:     persist.NewFiles(persist.Folder{}),
			Tags:      NewTagStore(TagStoreConfig{Settings: map[string]string{"role": "own"}}),
			Epoch:     func() uint64 { return 7 },
			Suspicion: 24 * time.Second, ReconnectTimeout: 10 * time.Minute, TombstoneTimeout: 5 * time.Minute,
		})}
		w.list = l.List
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.Run(ctx)
		for _, name := range []pki.Name{"a", "b", "d"} {
			l.record(name, 1, false)
			l.notifyJoin(string(name))
		}
		l.takeObserved()
		story(t, l)
	})
}

// record gives a node a new record.
func (l lab) record(name pki.Name, sequence uint64, leaving bool) {
	l.recordWithKey(name, sequence, leaving, append([]byte(name), make([]byte, ed25519.PublicKeySize-len(name))...))
}

// recordWithKey gives a node a new record and a signing key.
func (l lab) recordWithKey(name pki.Name, sequence uint64, leaving bool, key ed25519.PublicKey) {
	peer := &guard.Peer{Name: name, Credential: &pki.Credential{SigningKey: key}, Record: wire.Record{Sequence: sequence, IsLeaving: leaving}}
	l.world.mu.Lock()
	l.world.records[name] = peer
	l.world.mu.Unlock()
	l.UpdateRecord(peer)
}

// notifyLeave and notifyJoin simulate the callbacks of memberlist.
func (l lab) notifyLeave(name string) { l.NotifyLeave(&memberlist.Node{Name: name}) }
func (l lab) notifyJoin(name string)  { l.NotifyJoin(&memberlist.Node{Name: name}) }

// removal returns a client's valid removal for the record of a node with this sequence number.
func (l lab) removal(client byte, node string, sequence uint64, prune bool) []byte {
	key := append([]byte(node), make([]byte, 32-len(node))...)
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	raw := []byte{client, byte(len(l.world.validRemovals))}
	l.world.validRemovals[string(raw)] = Removal{
		Node: node, Key: sha256.Sum256(key), Sequence: sequence, Prune: prune, Issued: time.Now(), ClientKey: [32]byte{client},
	}
	return raw
}

// removalOf returns a raw removal that verifies as r. It appends more to the raw form.
func (l lab) removalOf(client byte, r Removal, more ...byte) []byte {
	raw := append(l.removal(client, r.Node, r.Sequence, r.Prune), more...)
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	r.ClientKey = [32]byte{client}
	l.world.validRemovals[string(raw)] = r
	return raw
}

// statuses returns the members and their statuses, as in "a alive, b failed".
func (l lab) statuses() string {
	var all []string
	for _, m := range l.All() {
		all = append(all, m.Name+" "+string(m.Status))
	}
	return strings.Join(all, ", ")
}

// takeObserved returns the events that the observer has received since the last call.
func (l lab) takeObserved() string {
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	all := strings.Join(l.world.observedEvents, ", ")
	l.world.observedEvents = nil
	return all
}

func (w *fakeNode) QueueChange(call func()) {
	if before := w.beforeNextChange; before != nil {
		w.beforeNextChange = nil
		before()
	}
	call()
}

func (w *fakeNode) MemberEvent(kind string, m Member) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observedEvents = append(w.observedEvents, kind+" "+m.Name)
}

func (w *fakeNode) VerifyRemoval(raw []byte, _ time.Time) (Removal, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r, ok := w.validRemovals[string(raw)]; ok {
		return r, nil
	}
	return Removal{}, errors.New("no client signed that")
}

func (w *fakeNode) RemovalTime(raw []byte) (time.Time, error) {
	r, err := w.VerifyRemoval(raw, time.Now())
	return r.Issued, err
}

// Pull implements Transport. It always fails, because no member in these tests has large tags.
func (w *fakeNode) Pull(context.Context, *guard.Peer, [32]byte, int) ([]byte, error) {
	return nil, errors.New("nothing to pull")
}

// ReportAck implements Transport.
func (w *fakeNode) ReportAck(name pki.Name) { w.acks = append(w.acks, name) }

// PeerStatus implements Transport.
func (w *fakeNode) PeerStatus(*guard.Peer) transport.PeerStatus {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.paths
}

func (w *fakeNode) revoke(name pki.Name, revoked bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.revokedNames[name] = revoked
}

// Get implements Roster.
func (w *fakeNode) Get(name pki.Name) *guard.Peer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.records[name]
}

// Peers implements Roster.
func (w *fakeNode) Peers() (all []*guard.Peer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.records {
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b *guard.Peer) int { return strings.Compare(string(a.Name), string(b.Name)) })
	return all
}

// IsRevoked implements Roster.
func (w *fakeNode) IsKeeper(p *guard.Peer) bool { return p.Credential.HasRole(pki.RoleKeeper) }

func (w *fakeNode) IsRevoked(p *guard.Peer) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.revokedNames[p.Name]
}

// Forget implements Roster.
func (w *fakeNode) Forget(name pki.Name, _ time.Time) {
	w.mu.Lock()
	p := w.records[name]
	delete(w.records, name)
	w.mu.Unlock()
	w.list.ForgetMember(p)
}

// IsLeaving implements LocalNode.
func (w *fakeNode) IsLeaving() bool { return false }

// Refute implements LocalNode.
func (w *fakeNode) Refute(above uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.refutations = append(w.refutations, above)
}

// Withhold implements Roster.
func (w *fakeNode) Withhold([]*guard.Peer) {}

// Overtake implements LocalNode.
func (w *fakeNode) Overtake(uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.overtakeCount++
}

func (*fakeNode) Endpoints() []netip.AddrPort { return nil }
