package transport

import (
	"errors"
	"maps"
	"math"

	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// runSet records each run of a peer for which traffic keys were derived, until the epochs of those keys are
// removed. Keys must be derived only once for each run. A second seal.Sender would repeat nonces, and a
// second seal.Receiver would accept replays.
//
// An honest node has a new boot nonce in each run. But an old nonce can return if two copies of one host sign
// records in turn, or if a member is malicious.
type runSet struct {
	counts   map[[32]byte]int      // by key, so that a successor inherits no count
	lastUses map[seal.Party]uint64 // highest epoch in which each run had keys
}

// epochOfActiveRun is the last use of a run whose keys are in use. It is higher than every epoch.
const epochOfActiveRun = math.MaxUint64

// maxRuns is the maximum number of recorded runs of one node (64 KiB). A node that crashes every four seconds
// reaches it in about an hour. Its datagrams are then dropped until the next key rotation, but its streams
// still work.
const maxRuns = 1024

var (
	errBootReused  = errors.New("boot nonce reused: is another machine running a copy of it?")
	errTooManyRuns = errors.New("it has restarted too often in this epoch")
)

func newRunSet() runSet {
	return runSet{counts: make(map[[32]byte]int), lastUses: make(map[seal.Party]uint64)}
}

// addRun records a new run of a node. If it returns an error, the caller must not derive keys for party.
func (s *runSet) addRun(party seal.Party) error {
	if _, ok := s.lastUses[party]; ok {
		return errBootReused
	}
	if s.counts[party.Key] >= maxRuns {
		return errTooManyRuns
	}
	s.counts[party.Key]++
	s.lastUses[party] = epochOfActiveRun
	return nil
}

// endRun records that the keys for party were dropped. epoch is the highest epoch of those keys.
func (s *runSet) endRun(party seal.Party, epoch uint64) {
	s.lastUses[party] = epoch
}

// removeRunsBefore removes the runs that had keys only in epochs before oldest. That is safe, because the
// inbox never accepts a removed epoch again.
func (s *runSet) removeRunsBefore(oldest uint64) {
	maps.DeleteFunc(s.lastUses, func(party seal.Party, epoch uint64) bool {
		if epoch >= oldest {
			return false
		}
		s.counts[party.Key]--
		if s.counts[party.Key] == 0 {
			delete(s.counts, party.Key)
		}
		return true
	})
}
