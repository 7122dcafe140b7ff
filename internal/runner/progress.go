package runner

import (
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// reportPause is how long changes are collected before they are sent to the network process.
const reportPause = 100 * time.Millisecond

// progress counts the handler results of clients' events and reports them to the network process.
//
// It also reports when all handlers of an event have begun, so that the network process can discard the
// event. If that report is lost, the event is delivered again after a restart, and the run journal prevents a
// second run.
type progress struct {
	link     func() *link.Link // returns nil before Serve
	outcomes outcome.Book

	mu            sync.Mutex
	file          outcomeFile
	interruptions map[outcome.ID]interruption // events whose handlers had not ended at the last stop of the agent

	numbers          []uint64                     // unreported numbers of events whose handlers have all begun
	changedOutcomes  []*link.Outcome              // outcomes that changed since the latest report
	outcomeByID      map[outcome.ID]*link.Outcome // the changed outcomes, by event id
	unstartedInBatch map[uint64]int               // per batch number, how many events have not begun
	isReporting      bool                         // a report is scheduled or being sent
	hasMore          bool                         // something changed after the current report began
}

// interruption counts the handlers of an event that had not ended when the agent stopped. The network process delivers the event
// again until it expires.
type interruption struct {
	handlers uint32
	expires  time.Time
}

// expectHandlers registers a batch of count events under one signature. The batch is reported after count
// calls of noteHandlersBegun with its number.
func (p *progress) expectHandlers(number uint64, count int) {
	if count > 1 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unstartedInBatch[number] = count
	}
}

// noteHandlersBegun schedules the report that all handlers of an event have begun. For a batch, only the last
// event schedules the report.
func (p *progress) noteHandlersBegun(number uint64) {
	if number == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if left := p.unstartedInBatch[number]; left > 1 {
		p.unstartedInBatch[number]--
		return
	}
	delete(p.unstartedInBatch, number)
	p.numbers = append(p.numbers, number)
	p.reportSoonLocked()
}

func (p *progress) reportSoonLocked() {
	if p.hasMore = true; !p.isReporting {
		p.isReporting = true
		time.AfterFunc(reportPause, p.reportOutcomes)
	}
}

// reportOutcomes sends the changed outcomes, and then the begun events. The order matters, because the
// network process assumes that a begun event without an outcome has no handler.
func (p *progress) reportOutcomes() {
	p.mu.Lock()
	begun := len(p.numbers)
	p.hasMore = false
	l := p.link()
	var changed []*link.Outcome
	if l != nil {
		changed, p.changedOutcomes, p.outcomeByID = p.changedOutcomes, nil, nil
	}
	p.mu.Unlock()
	for some := range slices.Chunk(changed, link.MaxOutcomes) {
		message := new(link.Outcomes)
		for _, change := range some {
			message.All = append(message.All, *change)
		}
		if l.Deliver(message) != nil {
			return // the link is closed, so the agent is ending
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reportBegunLocked(begun)
	p.isReporting = false
	if p.hasMore {
		p.reportSoonLocked()
	}
}

// reportBegun sends the numbers of all begun events now. It does not wait for the network process.
func (p *progress) reportBegun() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reportBegunLocked(len(p.numbers))
}

// reportBegunLocked sends the numbers of the oldest begun events, up to the count most.
func (p *progress) reportBegunLocked(most int) {
	l := p.link()
	for most = min(most, len(p.numbers)); most > 0 && l != nil; {
		some := p.numbers[:min(most, link.MaxBegun)]
		if l.Send(&link.BegunEvents{Numbers: some}) != nil {
			return // the next report retries
		}
		p.numbers = p.numbers[len(some):]
		most -= len(some)
	}
}

// restoreOutcomes reads the outcomes from before the restart and sends them to the network process. It must
// run before that process joins the cluster, so that no host receives an answer without them.
func (p *progress) restoreOutcomes(l *link.Link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	all, err := p.file.read()
	if err != nil {
		p.file.logger.Warn("cannot read the handler results from before the restart", "file", p.file.path, "error", err)
		return nil
	}
	p.interruptions = make(map[outcome.ID]interruption)
	for some := range slices.Chunk(all, link.MaxOutcomes) {
		message := new(link.Outcomes)
		for _, one := range some {
			p.outcomes.Change(one.id, func(o *outcome.Outcome) { *o = one.value })
			if one.value.Waiting > 0 {
				p.interruptions[one.id] = interruption{one.value.Waiting, one.expires}
			}
			message.All = append(message.All, link.Outcome{Event: one.id, Now: one.value})
		}
		if err := l.Send(message); err != nil {
			return err
		}
	}
	return nil
}

// takeInterrupted subtracts up to handlers from the count of an event's handlers that the last stop
// interrupted. It returns the subtracted number, so that each handler counts once.
func (p *progress) takeInterrupted(id outcome.ID, handlers uint32) uint32 {
	one := p.interruptions[id]
	taken := min(handlers, one.handlers)
	if one.handlers -= taken; one.handlers > 0 {
		p.interruptions[id] = one
	} else {
		delete(p.interruptions, id)
	}
	return taken
}

// closeFile closes the file of outcomes.
func (p *progress) closeFile() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.file.close()
}

// endInterrupted marks interrupted handlers as missed if their event has expired, because the event will not
// be delivered again.
func (p *progress) endInterrupted(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, one := range p.interruptions {
		if now.After(one.expires) {
			delete(p.interruptions, id)
			p.changeLocked(id, one.expires, func(o *outcome.Outcome) {
				o.Waiting -= min(o.Waiting, one.handlers)
				o.Missed = 1
			})
		}
	}
}

// noteDispatched records the number of handlers that wait for an event.
func (p *progress) noteDispatched(e handler.Event, handlers int) {
	if handlers > 0 {
		p.changeOutcome(e, func(id outcome.ID, o *outcome.Outcome) {
			o.Waiting += uint32(handlers) - p.takeInterrupted(id, uint32(handlers))
		})
	}
}

// noteCutShort records a run that the last stop or crash interrupted and that is not repeated.
func (p *progress) noteCutShort(e handler.Event) {
	p.changeOutcome(e, func(id outcome.ID, o *outcome.Outcome) {
		o.Waiting -= min(o.Waiting, p.takeInterrupted(id, 1))
		o.Runs++
		o.Missed = 1
	})
}

// noteRefused records an event as dropped because it failed verification.
func (p *progress) noteRefused(raw []byte) {
	id, err := rpcauth.EventID(raw)
	if err != nil {
		return
	}
	p.changeOutcome(handler.Event{Kind: handler.KindUser, EventID: id}, func(_ outcome.ID, o *outcome.Outcome) {
		if *o == (outcome.Outcome{}) { // a duplicate keeps the existing outcome
			o.Dropped = 1
		}
	})
}

// noteRunEnded records the result of a run.
func (p *progress) noteRunEnded(result handler.Result) {
	if errors.Is(result.Err, handler.ErrClosed) {
		return // after the restart, the run is repeated or counted as missed
	}
	p.finishHandler(result.Event, func(o *outcome.Outcome) {
		if errors.Is(result.Err, handler.ErrRepeated) {
			// A run began before the restart. If its result is lost, the host must not report "no handler".
			if *o == (outcome.Outcome{}) {
				o.Runs, o.Missed = 1, 1
			}
			return
		}
		if o.Runs++; !result.Done() {
			o.Failures++
		}
	})
}

// noteHandlerDropped records that a handler will never run for an event.
func (p *progress) noteHandlerDropped(e handler.Event, why error) {
	p.finishHandler(e, func(o *outcome.Outcome) {
		if errors.Is(why, handler.ErrRemoved) {
			o.Removed++
		} else {
			o.Dropped++
		}
	})
}

// finishHandler decrements the waiting handlers of an event and applies f to its outcome.
func (p *progress) finishHandler(e handler.Event, f func(*outcome.Outcome)) {
	p.changeOutcome(e, func(_ outcome.ID, o *outcome.Outcome) {
		o.Waiting = max(1, o.Waiting) - 1 // Waiting is 0 if the Book has evicted the event
		f(o)
	})
}

// changeOutcome applies f to the outcome of a user event. It ignores other events.
func (p *progress) changeOutcome(e handler.Event, f func(outcome.ID, *outcome.Outcome)) {
	id, err := hex.DecodeString(e.EventID)
	if err != nil || len(id) != len(outcome.ID{}) || e.Kind != handler.KindUser {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changeLocked(outcome.ID(id), e.Expires, func(o *outcome.Outcome) { f(outcome.ID(id), o) })
}

func (p *progress) changeLocked(id outcome.ID, expires time.Time, f func(*outcome.Outcome)) {
	now := p.outcomes.Change(id, f)
	p.file.add(storedOutcome{id, now, expires})
	change := p.outcomeByID[id]
	if change == nil {
		change = &link.Outcome{Event: id}
		if p.outcomeByID == nil {
			p.outcomeByID = make(map[outcome.ID]*link.Outcome)
		}
		p.outcomeByID[change.Event] = change
		p.changedOutcomes = append(p.changedOutcomes, change)
	}
	change.Now = now
	p.reportSoonLocked()
}
