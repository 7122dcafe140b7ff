package events

import (
	"math"
	"slices"
	"sort"
)

// sequences is a set of sequence numbers, stored as sorted spans that neither overlap nor touch.
type sequences []span

// span is an inclusive range of sequence numbers.
type span struct{ firstSequence, lastSequence uint32 }

// findSpan returns the index of the first span that ends at or after sequence.
func (s sequences) findSpan(sequence uint32) int {
	return sort.Search(len(s), func(i int) bool { return s[i].lastSequence >= sequence })
}

func (s sequences) has(sequence uint32) bool {
	i := s.findSpan(sequence)
	return i < len(s) && s[i].firstSequence <= sequence
}

// add inserts a sequence number. It does nothing if the set contains the number.
func (s *sequences) add(sequence uint32) {
	all := *s
	i := all.findSpan(sequence)
	if i < len(all) && all[i].firstSequence <= sequence {
		return
	}
	joinsLast := i > 0 && all[i-1].lastSequence+1 == sequence
	joinsNext := i < len(all) && all[i].firstSequence == sequence+1 // no overflow: span i begins after sequence
	switch {
	case joinsLast && joinsNext:
		all[i-1].lastSequence = all[i].lastSequence
		*s = slices.Delete(all, i, i+1)
	case joinsLast:
		all[i-1].lastSequence = sequence
	case joinsNext:
		all[i].firstSequence = sequence
	default:
		*s = slices.Insert(all, i, span{sequence, sequence})
	}
}

// firstMissing returns the lowest number at or above sequence that is not in the set. If there is none, it
// returns math.MaxUint32.
func (s sequences) firstMissing(sequence uint32) uint32 {
	if i := s.findSpan(sequence); i < len(s) && s[i].firstSequence <= sequence {
		return s[i].lastSequence + min(1, math.MaxUint32-s[i].lastSequence)
	}
	return sequence
}

// forgetBelow removes the spans that end before the given number.
func (s *sequences) forgetBelow(below uint32) { *s = slices.Delete(*s, 0, s.findSpan(below)) }
