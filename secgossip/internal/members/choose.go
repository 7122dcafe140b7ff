package members

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// peerCache is the answer of Peers, kept until a member is another than before: a node asks for it
// many times a second, and in a large cluster it takes a look at thousands.
type peerCache struct {
	mu      sync.Mutex
	all     []*guard.Peer // never changed, only replaced
	version uint64        // states.changes when that was put together
}

// Peers returns the live members other than this node, by name. The caller must not change them.
func (l *List) Peers() []*guard.Peer {
	l.peers.mu.Lock()
	defer l.peers.mu.Unlock()
	if changes := l.states.changes.Load(); l.peers.version != changes { // what changes from now on counts the next time
		l.peers.all, l.peers.version = nil, changes
		for _, name := range slices.Sorted(slices.Values(l.states.liveNames())) {
			if p := l.peer(name); p != nil {
				l.peers.all = append(l.peers.all, p)
			}
		}
	}
	return l.peers.all
}

// Random returns up to so many of them in random order. It looks at no others: a node in a large
// cluster does this hundreds of times a second.
func (l *List) Random(count int) []*guard.Peer {
	all := l.Peers()
	picked := make([]*guard.Peer, 0, min(count, len(all)))
	for last := len(all) - cap(picked); last < len(all); last++ { // Floyd's algorithm: all are equally likely
		p := all[rand.IntN(last+1)]
		if slices.Contains(picked, p) {
			p = all[last]
		}
		picked = append(picked, p)
	}
	rand.Shuffle(len(picked), func(i, j int) { picked[i], picked[j] = picked[j], picked[i] })
	return picked
}

// peer returns a live member that packets of ours may go to, nil if it is this node, was
// revoked, or has no record.
func (l *List) peer(name string) *guard.Peer {
	if p := l.config.Roster.Get(pki.Name(name)); p != nil && p.Name != l.config.Name && !l.config.Roster.IsRevoked(p) {
		return p
	}
	return nil
}

// Live returns a live member and its tags, nil if it is not alive.
func (l *List) Live(name pki.Name) (*guard.Peer, map[string]string) {
	status, tags := l.states.get(string(name))
	if status != StatusAlive {
		return nil, nil
	}
	return l.config.Roster.Get(name), tags
}

// ExpectedNames names all others that have neither left nor been evicted, by name.
func (l *List) ExpectedNames() (names []string) {
	for _, m := range l.All() {
		if m.Status != StatusLeft && m.Status != StatusEvicted && m.Name != string(l.config.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

// OwnTags are the tags of this node.
func (l *List) OwnTags() map[string]string { return l.config.Tags() }

// targetsTimeout is how long Targets takes at most: in a large cluster slow tag filters could each
// keep a processor busy for many seconds.
const targetsTimeout = 5 * time.Second

// ErrChoosing says that tag filters take too long for a cluster of this size.
var ErrChoosing = fmt.Errorf("choosing among the members took more than %v: use fewer or simpler tag filters", targetsTimeout)

// Targets returns the live members that something is for, ascending, and those that cannot get it now:
// members that have failed or are away, and those that a client named and that are not alive.
func (l *List) Targets(named []string, isFor func(node string, tags map[string]string) bool) (live, absent []string, err error) {
	alive := make(map[string]bool)
	begun := time.Now()
	for _, m := range l.All() {
		if time.Since(begun) > targetsTimeout {
			return nil, nil, ErrChoosing
		}
		tags := m.Tags
		if m.Name == string(l.config.Name) {
			tags = l.OwnTags()
		}
		switch {
		case m.Status.IsLive():
			alive[m.Name] = true
			if isFor(m.Name, tags) {
				live = append(live, m.Name)
			}
		case (m.Status == StatusFailed || m.State == StateAway) && isFor(m.Name, tags):
			absent = append(absent, m.Name)
		}
	}
	for _, name := range named {
		if !alive[name] && !slices.Contains(absent, name) {
			absent = append(absent, name)
		}
	}
	return live, absent, nil
}
