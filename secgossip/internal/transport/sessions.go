package transport

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// sessions holds the traffic keys: for each peer and each epoch held, one sender
// and one receiver. It follows the roster and the keyring; the path of a packet
// never makes a key.
type sessions struct {
	config Config
	inbox  *seal.Inbox[*session]

	// What is made of keys, of thousands at once when an epoch comes. Nobody who
	// sends waits for this lock.
	mu            sync.Mutex
	epochs        map[uint64]seal.EpochSecret
	primary       uint64
	runs          runSet
	retiredCounts map[uint64]uint64      // datagrams sealed by senders that are gone, by epoch
	lastWarnings  map[pki.Name]time.Time // when the trouble of a node was last logged

	// retiredSessions are the sessions with nodes that were forgotten, until the epochs of that time are gone.
	// Such a node may be back before, and the keys with it must not be made anew: see starts.
	retiredSessions map[pki.Name]*session

	peersMu sync.RWMutex // taken after mu, for a look or an entry
	peers   map[pki.Name]*session
}

func newSessions(config Config) *sessions {
	return &sessions{
		config:        config,
		inbox:         seal.NewInbox[*session](config.Trust.Cluster(), config.Party),
		epochs:        make(map[uint64]seal.EpochSecret),
		peers:         make(map[pki.Name]*session),
		runs:          newRunSet(),
		retiredCounts: make(map[uint64]uint64),
		lastWarnings:  make(map[pki.Name]time.Time),

		retiredSessions: make(map[pki.Name]*session),
	}
}

// get returns the session with a peer, nil if it has none.
func (s *sessions) get(name pki.Name) *session {
	s.peersMu.RLock()
	defer s.peersMu.RUnlock()
	return s.peers[name]
}

// all returns every session, in random order.
func (s *sessions) all() []*session {
	s.peersMu.RLock()
	defer s.peersMu.RUnlock()
	return slices.AppendSeq(make([]*session, 0, len(s.peers)), maps.Values(s.peers))
}

func (s *sessions) putSession(name pki.Name, p *session) {
	s.peersMu.Lock()
	defer s.peersMu.Unlock()
	s.peers[name] = p
}

// setPeer follows a new or changed record.
func (s *sessions) setPeer(peer *guard.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setPeerLocked(peer)
}

func (s *sessions) setPeerLocked(peer *guard.Peer) {
	party := seal.Party{Key: peer.Key(), Boot: peer.Record.Boot}
	s.resumeLocked(peer.Name)
	old := s.get(peer.Name)
	if old != nil && old.party == party { // the same start: the same keys
		old.updateRecord(peer)
		s.cutOffOrReadmitLocked(old) // it may have been renewed
		return
	}
	shared, err := s.config.Agree(peer.Credential.AgreementKey)
	if err == nil {
		err = s.runs.addRun(peer.Name, party)
	}
	if err != nil {
		clear(shared)
		s.warnLocked(peer.Name, err)
		if old != nil {
			old.updateRecord(peer) // its streams find it; its datagrams have to wait, see setEpochs
		}
		return
	}
	next := &session{party: party, sharedSecret: shared, senders: make(map[uint64]*seal.Sender)}
	next.peer.Store(peer)
	if old != nil {
		s.dropLocked(old)
		next.peer.Store(old.peer.Load())
		next.source.Store(old.source.Load())
		next.endpoint.Store(old.endpoint.Load())
		next.updateRecord(peer)
	}
	for number := range s.epochs {
		s.deriveKeysLocked(next, number)
	}
	next.primarySender.Store(next.senders[s.primary])
	s.putSession(peer.Name, next)
}

// setEpochs follows the keyring.
func (s *sessions) setEpochs(primary uint64, held map[uint64]seal.EpochSecret) (removed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, secret := range s.epochs {
		if held[number] == secret { // of two epochs of one number, the other may have come
			continue
		}
		removed = true
		s.inbox.RemoveEpoch(number)
		delete(s.epochs, number)
		delete(s.retiredCounts, number)
		for _, p := range s.allWithRetiredLocked() {
			delete(p.senders, number)
		}
	}
	s.dropRetiredLocked()
	for number, secret := range held {
		if _, known := s.epochs[number]; known {
			continue
		}
		// An epoch the inbox refuses is not sealed with either: after a
		// removal its counters would start again under the same keys.
		if err := s.inbox.AddEpoch(number, secret); err != nil {
			s.config.Logger.Error("epoch not accepted", slog.Uint64("epoch", number), slog.Any("error", err))
			continue
		}
		s.epochs[number] = secret
		for _, p := range s.all() {
			s.deriveKeysLocked(p, number)
		}
	}
	if numbers := slices.Sorted(maps.Keys(s.epochs)); len(numbers) > 0 {
		s.runs.removeRunsBefore(numbers[0])
	}
	s.primary = primary
	for _, p := range s.all() {
		// A copy of this node ran, and the epochs in which it did are gone.
		if removed && p.isCopy() {
			s.setPeerLocked(p.peer.Load())
		}
	}
	for _, p := range s.all() {
		p.primarySender.Store(p.senders[primary])
	}
	return removed
}

// deriveKeysLocked derives the keys with one peer in one epoch.
func (s *sessions) deriveKeysLocked(p *session, number uint64) {
	sender, err := seal.NewSender(p.sharedSecret, s.epochs[number], s.config.Trust.Cluster(), number, s.config.Party, p.party)
	if err != nil {
		s.warnLocked(p.peer.Load().Name, err)
		return
	}
	if s.addReceiverLocked(p, number) {
		p.senders[number] = sender
	}
}

// addReceiverLocked lets the inbox hear one peer in one epoch, unless it is shut out. It
// reports whether nothing was wrong. A window that the inbox has stays.
func (s *sessions) addReceiverLocked(p *session, number uint64) bool {
	if p.isCutOff.Load() {
		return true
	}
	receiver, err := seal.NewReceiver(p.sharedSecret, s.epochs[number], s.config.Trust.Cluster(), number, s.config.Party, p.party)
	if err == nil {
		err = s.inbox.AddPeer(receiver, p)
	}
	if err != nil {
		s.warnLocked(p.peer.Load().Name, err)
	}
	return err == nil
}

// recordState notes how far a member said it is at the end of a sync.
func (s *sessions) recordState(peer *guard.Peer, state State) {
	if p := s.get(peer.Name); p != nil {
		p.recordState(state)
	}
}

// readClock notes what a member's clock showed, some time between sent and now.
func (s *sessions) readClock(peer *guard.Peer, theirs time.Time, sent, now time.Duration) {
	if p := s.get(peer.Name); p != nil {
		p.readClock(theirs, now-sent, now)
	}
}

// dropLocked forgets the keys with an earlier start of a node.
func (s *sessions) dropLocked(p *session) {
	s.inbox.RemovePeer(p.party.Key)
	var highest uint64
	for number, sender := range p.senders {
		highest = max(highest, number)
		s.retiredCounts[number] += sender.SealedCount()
	}
	s.runs.endRun(p.party, highest)
	p.isCutOff.Store(true)
	p.fallback.closeStreams()
	p.wipeKeys()
}

// cutOffRevoked checks each peer's credential against the clock and the revocations, and cuts off the peers whose
// credential is no longer valid. It verifies no signature.
func (s *sessions) cutOffRevoked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.all() {
		s.cutOffOrReadmitLocked(p)
	}
}

// cutOffOrReadmitLocked drops the packets of a peer that is revoked or expired, and accepts them again when it has a
// valid certificate.
func (s *sessions) cutOffOrReadmitLocked(p *session) {
	peer := p.peer.Load()
	err := s.config.Trust.Recheck(peer.Credential, s.config.Clock())
	switch {
	case err != nil && !p.isCutOff.Swap(true):
		s.config.Logger.Warn("peer rejected", slog.String("node", string(peer.Name)), slog.Any("error", err))
		s.inbox.RemovePeer(p.party.Key)
		p.fallback.closeStreams()
	case err == nil && p.isCutOff.Swap(false):
		s.config.Logger.Info("peer accepted again", slog.String("node", string(peer.Name)))
		for number := range s.epochs {
			s.addReceiverLocked(p, number)
		}
	}
}

// keyWarningInterval is how often the log may say that there are no keys with a node: a member can make
// that happen as often as it likes.
const keyWarningInterval = time.Hour

func (s *sessions) warnLocked(name pki.Name, err error) {
	if last := s.lastWarnings[name]; last.IsZero() || time.Since(last) >= keyWarningInterval {
		s.lastWarnings[name] = time.Now()
		s.config.Logger.Warn("cannot derive traffic keys for peer", slog.String("node", string(name)), slog.Any("error", err))
	}
}

// sealedCount counts the datagrams sealed in an epoch that is held.
func (s *sessions) sealedCount(number uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := s.retiredCounts[number]
	for _, p := range s.allWithRetiredLocked() {
		if sender := p.senders[number]; sender != nil {
			sum += sender.SealedCount()
		}
	}
	return sum
}

// wipeSessions forgets every key, at the end.
func (s *sessions) wipeSessions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.allWithRetiredLocked() {
		p.wipeKeys()
	}
	s.peersMu.Lock()
	defer s.peersMu.Unlock()
	clear(s.peers)
}
