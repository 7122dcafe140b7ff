package transport

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// summaryInterval is the minimum time between two log lines about unauthenticated traffic, so that an
// attacker cannot flood the log.
const summaryInterval = time.Minute

// maxQuietSenderDrops is the number of datagrams from unknown senders in one minute that is not logged. Such
// drops are normal while the record of a restarted member has not arrived. An attacker can cause them only by
// replaying recorded datagrams.
const maxQuietSenderDrops = 100

// logRejectedTraffic logs one line for each minute in which unauthenticated traffic was rejected. The line
// contains only counter names and numbers, and no data or address from that traffic.
func (t *Transport) logRejectedTraffic() {
	ticker := time.NewTicker(summaryInterval)
	defer ticker.Stop()
	var before map[string]uint64
	var untimely uint64  // count of untimely preambles at the previous tick
	var hadUntimely bool // the previous minute had untimely preambles
	var loggedAt time.Time
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-ticker.C:
		}
		counts := t.unauthenticatedCounts()
		var moved []any
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if counts[name] <= before[name] { // the counters of other listeners may have been reset
				continue
			}
			more := counts[name] - before[name]
			if name != dropCounterName(seal.DropSender) || more > maxQuietSenderDrops {
				moved = append(moved, slog.Uint64(name, more))
			}
		}
		before = counts
		if len(moved) > 0 {
			t.logger.Info("unauthenticated traffic rejected", moved...)
		}
		// Warn only if untimely preambles arrive in two consecutive minutes, because a host that was frozen
		// finds old preambles in its queue once. The warning is rate-limited, because an attacker can replay
		// a preamble at any time.
		preambles := t.counters.counts[preamblesUntimely].Load()
		hasUntimely := preambles > untimely
		isPersistent := hasUntimely && hadUntimely
		untimely, hadUntimely = preambles, hasUntimely
		var ahead time.Duration
		if isPersistent {
			ahead = time.Duration(t.untimelyOffset.Load()).Round(time.Second)
		}
		t.acceptance.update(func(a *Acceptance) { a.ClockOffset = ahead })
		if isPersistent && time.Since(loggedAt) >= warningInterval {
			loggedAt = time.Now()
			t.logger.Warn("refused connections with a wrong timestamp; "+
				"check the clocks here and on the host that cannot connect. "+
				"If both are correct, an attacker may be replaying an old connection", slog.Duration("offset", ahead))
		}
	}
}

// dropCounterName returns the name of the counter for a drop reason.
func dropCounterName(drop seal.Drop) string { return "drop_" + drop.String() }

// unauthenticatedCounts returns the counters that a peer without any key can increase.
func (t *Transport) unauthenticatedCounts() map[string]uint64 {
	all := make(map[string]uint64)
	for _, drop := range []seal.Drop{seal.DropSize, seal.DropHeader, seal.DropSender, seal.DropReplay, seal.DropSeal} {
		all[dropCounterName(drop)] = t.counters.drops[drop].Load()
	}
	all[counterNames[unauthenticatedDropped]] = t.unknownSourceDrops.Load()
	maps.Copy(all, t.parts.Owner.UnauthenticatedCounts())
	return all
}
