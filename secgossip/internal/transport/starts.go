package transport

import (
	"errors"
	"maps"
	"math"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// runSet remembers each start of a node that traffic keys were made with, as long
// as an epoch from then is held. Keys are made with a start once: a second
// seal.Sender for the same arguments would use its nonces again, and a second
// seal.Receiver would open what was opened before.
//
// An honest node has a fresh boot nonce at every start. But two copies of one
// machine, both running, take turns at signing the latest record of their one
// identity, and a member may say what it likes.
type runSet struct {
	counts   map[pki.Name]int
	lastUses map[seal.Party]lastUse
}

// lastUse says whose start it was and the highest epoch there were keys in.
type lastUse struct {
	node  pki.Name
	epoch uint64
}

// stillUsed is later than every epoch.
const stillUsed = math.MaxUint64

// maxRuns bounds what one node can make us remember: 64 KiB. A node that
// crashes every four seconds gets there within an hour; its datagrams are then not
// heard until the next rotation, its streams are.
const maxRuns = 1024

var (
	errBootReused  = errors.New("boot nonce reused: is another machine running a copy of it?")
	errTooManyRuns = errors.New("it has started too often in this epoch")
)

func newRunSet() runSet {
	return runSet{counts: make(map[pki.Name]int), lastUses: make(map[seal.Party]lastUse)}
}

// addRun reports whether keys may be made with party, and remembers it.
func (s *runSet) addRun(node pki.Name, party seal.Party) error {
	if _, ok := s.lastUses[party]; ok {
		return errBootReused
	}
	if s.counts[node] >= maxRuns {
		return errTooManyRuns
	}
	s.counts[node]++
	s.lastUses[party] = lastUse{node: node, epoch: stillUsed}
	return nil
}

// endRun notes that the keys with party are gone, the highest of them in epoch.
func (s *runSet) endRun(party seal.Party, epoch uint64) {
	s.lastUses[party] = lastUse{node: s.lastUses[party].node, epoch: epoch}
}

// removeRunsBefore forgets what lies before the oldest epoch held. An epoch does not come
// back: the inbox refuses it.
func (s *runSet) removeRunsBefore(oldest uint64) {
	maps.DeleteFunc(s.lastUses, func(_ seal.Party, use lastUse) bool {
		if use.epoch >= oldest {
			return false
		}
		if s.counts[use.node]--; s.counts[use.node] == 0 {
			delete(s.counts, use.node)
		}
		return true
	})
}
