package events

import (
	"math/rand/v2"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file finds missing events, whose packets were lost in gossip, and gets them from other members. Each node
// sends a tally of the events that it has to one random member a second, and to five a second while an event is
// missing. That member sends the missing events, and asks for those that it misses itself. Larger numbers of events
// come by stream (stream.go).

const (
	summaryInterval = time.Second
	gapInterval     = 200 * time.Millisecond

	// After quietAfter without an event a node tells what it has only every quietInterval:
	// by then each member was told by sixty others, and by streams too.
	quietAfter    = time.Minute
	quietInterval = 10 * time.Second

	// summaryQueueSize bounds the tallies that wait for an answer.
	summaryQueueSize = 256

	// shrinkInterval is how often memory is given up that a flood has needed. What was verified is
	// forgotten then, unless it came again: gossip brings an event for some seconds.
	shrinkInterval = time.Minute

	// maxSummariesPerSecond is how many tallies of one member are answered in a second, and
	// maxAnswer how many bytes each answer has: 512 KiB a second for a member. A
	// cluster of 4,096 restarted nodes needs 86 packets for one whole tally.
	maxSummariesPerSecond = 16
	maxRepairBytes        = 32 << 10
)

// summaryPacket is a member's tally.
type summaryPacket struct {
	from       *guard.Peer
	summary    wire.Summary
	wantsReply bool // wants to be told what we lack
}

// ReceiveSummary queues a member's tally.
func (b *Bus) ReceiveSummary(from *guard.Peer, kind wire.PacketType, payload []byte) error {
	summary, err := wire.ParseSummary(payload)
	if err != nil {
		return err
	}
	select {
	case b.summaries <- summaryPacket{from, summary, kind == wire.PacketSummary}:
	default:
		b.counts.summariesDropped.Add(1)
	}
	return nil
}

// repairLoop tells tallies and answers those of others.
func (b *Bus) repairLoop() {
	tick := time.After(summaryInterval)
	var news <-chan struct{}           // nil: there was some
	answered := make(map[pki.Name]int) // in the second that began at since
	var since time.Time
	tidied := time.Now()
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-news:
			tick, news = time.After(summaryInterval), nil
		case <-tick:
			b.journal.Expire(b.config.Now())
			over := b.journal.SteadyTime(b.config.Now())
			b.store.expire(b.origins.isRunning, over)
			b.log.expire(over)
			b.payloads.expire(over)
			if now := time.Now(); now.Sub(tidied) >= shrinkInterval {
				tidied = now
				b.verifiedEvents.Age()
				b.store.shrink()
			}
			for _, peer := range b.config.Members.Random(1) {
				b.sendSummaries(peer, wire.PacketSummary)
			}
			if tick, news = time.After(summaryInterval), nil; b.store.isQuiet(b.config.Now()) {
				tick, news = time.After(quietInterval), b.store.activity
			}
		case t := <-b.summaries:
			if now := time.Now(); now.Sub(since) >= time.Second {
				clear(answered)
				since = now
			}
			// Threat C10: a member that tells tallies without end is answered so often
			// and no more.
			if answered[t.from.Name]++; answered[t.from.Name] > maxSummariesPerSecond {
				b.counts.summariesDropped.Add(1)
				continue
			}
			b.answerSummary(t)
		}
	}
}

// askForMissingEvents asks a member for events that were lost in gossip.
func (b *Bus) askForMissingEvents() {
	origin, since := b.store.originWithMissing()
	if since.IsZero() && b.config.Relay.IsLossy() {
		for _, peer := range b.config.Members.Random(1) {
			b.sendSummaries(peer, wire.PacketSummary)
		}
	}
	if since.IsZero() {
		return
	}
	from := b.pickRepairSource(origin)
	b.sendSummaries(from, wire.PacketSummary)
	if from != nil && b.config.Now().Sub(since) >= gapHistoryDelay {
		b.requestSync(syncRequest{from: from, gapOrigin: &origin})
	}
}

func (b *Bus) answerSummary(t summaryPacket) {
	items, lacking := b.store.eventsLackedBy(t.summary, maxRepairBytes, minRepairAge, b.config.Now())
	if len(items) > 0 {
		b.config.Relay.ReportLoss()
	}
	for len(items) > 0 {
		room, count := wire.MaxPayload, 0
		for count < min(len(items), wire.MaxPacketItems) && room >= wire.LengthSize+len(items[count]) {
			room -= wire.LengthSize + len(items[count])
			count++
		}
		payload, err := wire.BatchEvents.Append(nil, items[:count])
		if err != nil {
			panic("internal error: an event larger than its limit: " + err.Error())
		}
		if b.transport.Send(t.from, wire.PacketRepair, payload) != nil {
			return // it asks again
		}
		items = items[count:]
	}
	// An answer is not answered with another tally, or two that lack what the other
	// cannot give would never end.
	if lacking && t.wantsReply {
		b.sendSummaries(t.from, wire.PacketSummaryReply)
	}
}

func (b *Bus) sendSummaries(peer *guard.Peer, kind wire.PacketType) {
	if peer == nil {
		return
	}
	for _, summary := range b.store.packetSummaries() {
		payload, err := summary.Append(nil)
		if err != nil {
			panic("internal error: a tally of ours: " + err.Error())
		}
		if b.transport.Send(peer, kind, payload) != nil {
			return // the next one is a second away
		}
	}
}

// pickRepairSource picks whom to ask for what is lacking of an origin: the origin itself, or,
// every other time and when it is away, any member.
func (b *Bus) pickRepairSource(origin wire.Origin) *guard.Peer {
	if p := b.origins.node(origin); p != nil && rand.IntN(2) == 0 {
		if live, _ := b.config.Members.Live(p.Name); live != nil {
			return live
		}
	}
	for _, p := range b.config.Members.Random(1) {
		return p
	}
	return nil
}
