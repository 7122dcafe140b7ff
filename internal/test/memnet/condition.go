package memnet

import "time"

// SetLossRate sets the probability, from 0 to 1, that a datagram is lost. It does not affect injected datagrams or
// streams.
func (n *Network) SetLossRate(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = p
}

// SetDuplicateRate sets the probability, from 0 to 1, that a datagram arrives twice. Each copy gets its own delay.
func (n *Network) SetDuplicateRate(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.duplicate = p
}

// SetDelay gives each datagram and each write a random delay between min and max. If the two differ, datagrams
// can be reordered. The bytes of a stream stay in order, and Dial takes two delays.
func (n *Network) SetDelay(min, max time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.minDelay, n.maxDelay = min, max
}

// arrivalLocked returns a random arrival time for data that is sent now.
func (n *Network) arrivalLocked() time.Time {
	delay := n.minDelay
	if spread := n.maxDelay - n.minDelay; spread > 0 {
		delay += time.Duration(n.rng.Int64N(int64(spread) + 1))
	}
	return time.Now().Add(delay)
}

// chanceLocked returns true with probability p. For p = 0 it draws no random number, so that disabled
// conditions do not change the random sequence.
func (n *Network) chanceLocked(p float64) bool {
	return p > 0 && n.rng.Float64() < p
}
