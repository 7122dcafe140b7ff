package seal

import "github.com/secgossip/secgossip/secgossip/internal/wire"

const (
	wordBits = 64

	// windowWords is the size of the ring. It has one extra word, because the window usually covers only
	// parts of its newest and oldest words.
	windowWords = wire.ReplayWindow/wordBits + 1
)

// A window is a replay window. It records which of the newest wire.ReplayWindow counters were seen, in a ring
// of bits as in RFC 6479. The zero value is empty. A window is not safe for concurrent use.
//
// isCounterFresh and mark are separate, because a counter may be marked only after its datagram was
// authenticated. Otherwise forged datagrams could block future counters. Protocol 4.7.
type window struct {
	nextCounter uint64   // highest counter seen, plus one
	bits        []uint64 // grows to windowWords on demand, because most peers send few datagrams
}

// isCounterFresh reports whether counter is new and not older than the window.
func (w *window) isCounterFresh(counter uint64) bool {
	if counter >= w.nextCounter {
		return true
	}
	if w.nextCounter-counter > wire.ReplayWindow {
		return false
	}
	word, bit := bitOfCounter(counter)
	return w.bits[word]&bit == 0 // in range, because counter is below nextCounter
}

// mark records a counter that has passed isCounterFresh.
func (w *window) mark(counter uint64) {
	if counter >= w.nextCounter {
		if words := int(min(counter/wordBits+1, windowWords)); words > len(w.bits) {
			w.bits = append(w.bits, make([]uint64, words-len(w.bits))...)
		}
		// Clear the words that the window moves into, because they contain bits from the previous round of
		// the ring.
		first := (w.nextCounter + wordBits - 1) / wordBits
		last := counter / wordBits
		for i := first; i <= last && i-first < windowWords; i++ {
			w.bits[i%windowWords] = 0
		}
		w.nextCounter = counter + 1
	}
	word, bit := bitOfCounter(counter)
	w.bits[word] |= bit
}

// bitOfCounter returns the word index and the bit mask for a counter.
func bitOfCounter(counter uint64) (word, bit uint64) {
	return counter / wordBits % windowWords, 1 << (counter % wordBits)
}
