package transport

import (
	"sync/atomic"

	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// counter is the index of one traffic counter.
type counter uint8

// The traffic counters. Unauthenticated traffic changes counters, but no other state.
const (
	packetsSent counter = iota
	packetsReceived
	pathChecksReceived // path challenges and responses
	packetsUnsent      // no key or no endpoint for the peer
	packetsOverflow    // dropped because memberlist's queue was full
	packetsByFallback  // sent over the TCP fallback
	packetsDropped     // dropped by the TCP fallback
	packetsForwarded   // forwarded for other members
	dropForged         // decrypted, then rejected by wire or guard
	streamsOpened
	streamsAccepted
	streamsRefused         // authenticated, then refused
	unauthenticatedDropped // bad preamble, failed handshake or no free slot
	preamblesUntimely      // valid preambles that were rejected for their time
	counterCount
)

var counterNames = [counterCount]string{
	"packets_sent", "packets_received", "checks_received", "packets_unsent", "packets_overflow",
	"packets_carried", "packets_dropped", "packets_forwarded", "drop_forged",
	"streams_opened", "streams_accepted", "streams_refused", "strangers_dropped", "knocks_untimely",
}

type counters struct {
	counts [counterCount]atomic.Uint64
	drops  [seal.DropCount]atomic.Uint64 // datagrams that package seal rejected, by reason
}

func (c *counters) add(which counter)         { c.counts[which].Add(1) }
func (c *counters) addN(which counter, n int) { c.counts[which].Add(uint64(n)) }
func (c *counters) addDrop(drop seal.Drop)    { c.drops[drop].Add(1) }

func (c *counters) snapshotCounters() map[string]uint64 {
	all := make(map[string]uint64, counterCount+counter(seal.DropCount))
	for i := range c.counts {
		all[counterNames[i]] = c.counts[i].Load()
	}
	for drop := seal.Accepted + 1; drop < seal.DropCount; drop++ {
		all[dropCounterName(drop)] = c.drops[drop].Load()
	}
	return all
}
