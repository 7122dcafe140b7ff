package seal

import "github.com/secgossip/secgossip/secgossip/internal/wire"

// removedEpochs remembers the epochs that were removed. A member that still has one would
// hand it out on request, and adding it again would start its windows empty: everything
// recorded in it since this node started would open once more.
//
// Numbers alone do not do: when two keepers start an epoch of one number at
// once, the loser's is removed and the winner's added. Protocol 4.9. The zero value
// is ready.
type removedEpochs struct {
	list  []removedEpoch // in the order of removal
	floor uint64         // the highest number that is no longer in the list
}

type removedEpoch struct {
	number      uint64
	fingerprint [wire.HeaderSize]byte
}

func (s *removedEpochs) add(number uint64, fingerprint [wire.HeaderSize]byte) {
	s.list = append(s.list, removedEpoch{number, fingerprint})
	if len(s.list) > wire.MaxRemovedEpochs {
		s.floor = max(s.floor, s.list[0].number)
		s.list = s.list[1:]
	}
}

func (s *removedEpochs) has(number uint64, fingerprint [wire.HeaderSize]byte) bool {
	if number <= s.floor {
		return true
	}
	for _, e := range s.list {
		if e == (removedEpoch{number, fingerprint}) {
			return true
		}
	}
	return false
}
