package transport

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// summaryInterval is how often the log may mention strangers. They decide how
// often they come; they must not decide how much we write.
const summaryInterval = time.Minute

// maxQuietSenderDrops is how many datagrams of nobody in a minute are no news: a member that
// starts is heard only once its record is here, and what it sent before opens no further
// than that. A stranger must have recorded what he sends to get there.
const maxQuietSenderDrops = 100

// logRejectedTraffic says in one line each minute what strangers moved, and nothing when
// they moved nothing. What is written is reasons and numbers, no byte or address
// of theirs.
func (t *Transport) logRejectedTraffic() {
	ticker := time.NewTicker(summaryInterval)
	defer ticker.Stop()
	var before map[string]uint64
	var untimely uint64 // knocks with a wrong time until the last minute
	var lately bool     // whether there were some in it
	var loggedAt time.Time
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-ticker.C:
		}
		now := t.unauthenticatedCounts()
		var moved []any
		for _, name := range slices.Sorted(maps.Keys(now)) {
			if now[name] <= before[name] { // other listeners may have begun anew
				continue
			}
			if more := now[name] - before[name]; name != dropCounterName(seal.DropSender) || more > maxQuietSenderDrops {
				moved = append(moved, slog.Uint64(name, more))
			}
		}
		before = now
		if len(moved) > 0 {
			t.logger.Info("unauthenticated traffic rejected", moved...)
		}
		// A recorded knock can be sent again and again: no line each minute for that. And a
		// host that was frozen finds old ones in its queue when it wakes, once.
		preambles := t.counters.counts[preamblesUntimely].Load()
		again := preambles > untimely
		goesOn := again && lately
		untimely, lately = preambles, again
		var ahead time.Duration
		if goesOn {
			ahead = time.Duration(t.untimelyOffset.Load()).Round(time.Second)
		}
		t.acceptance.setClockOffset(ahead)
		if goesOn && t.now().Sub(loggedAt) >= warningInterval {
			loggedAt = t.now()
			t.logger.Warn("connections with a wrong time refused: set the clock of this host, or of the node that cannot reach it; "+
				"or somebody replays an old connection", slog.Duration("offset", ahead))
		}
	}
}

// dropCounterName is the name of the counter of a drop.
func dropCounterName(drop seal.Drop) string { return "drop_" + drop.String() }

// unauthenticatedCounts reads all that somebody without a key can move. A datagram
// that was opened is not among it.
func (t *Transport) unauthenticatedCounts() map[string]uint64 {
	all := make(map[string]uint64)
	for _, drop := range []seal.Drop{seal.DropSize, seal.DropHeader, seal.DropSender, seal.DropReplay, seal.DropSeal} {
		all[dropCounterName(drop)] = t.counters.drops[drop].Load()
	}
	all[counterNames[unauthenticatedDropped]] = t.unknownSourceDrops.Load()
	if t.config.UnauthenticatedCounts != nil {
		maps.Copy(all, t.config.UnauthenticatedCounts())
	}
	return all
}
