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

// reportPause is how long the progress of events is gathered before the network process is told.
const reportPause = 100 * time.Millisecond

// progress counts what handlers have done for the events of clients, and reports it to the network process.
//
// The network process drops an event when all of its handlers have begun. If it does not learn that, it delivers the event
// again after a restart, and the journal of runs knows the event.
type progress struct {
	link     func() *link.Link // nil before Serve
	outcomes outcome.Book

	mu          sync.Mutex
	file        outcomeFile
	interrupted map[outcome.ID]interruption // events whose handlers had not ended at the last stop of the agent

	numbers          []uint64                     // of events whose handlers have begun since the latest report
	changed          []*link.Outcome              // since the latest report
	latest           map[outcome.ID]*link.Outcome // the same, by event
	unstartedInBatch map[uint64]int               // how many of several events that were signed as one have yet to begin
	isReporting      bool                         // a report is due, or is being sent
	hasMore          bool                         // there is more to report since it began
}

// interruption counts the handlers of an event that had not ended when the agent stopped. The network process delivers the event
// again until it expires.
type interruption struct {
	handlers uint32
	expires  time.Time
}

// expectHandlers says that begun will be called so often for a number: for several events that a client
// signed as one.
func (p *progress) expectHandlers(number uint64, count int) {
	if count > 1 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unstartedInBatch[number] = count
	}
}

// noteHandlersBegun has an event reported soon, unless others with its number have yet to begin.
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

// reportOutcomes sends what has changed. An event whose handlers have begun comes after its outcome: the
// network process takes one that it knows no outcome of for an event without handlers.
func (p *progress) reportOutcomes() {
	p.mu.Lock()
	begun := len(p.numbers)
	p.hasMore = false
	l := p.link()
	var changed []*link.Outcome
	if l != nil {
		changed, p.changed, p.latest = p.changed, nil, nil
	}
	p.mu.Unlock()
	for some := range slices.Chunk(changed, link.MaxOutcomes) {
		message := new(link.Outcomes)
		for _, change := range some {
			message.All = append(message.All, *change)
		}
		if l.Deliver(message) != nil {
			return // the link has ended, and the agent with it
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

// reportBegun reports at once which events have begun. It does not wait for the network process.
func (p *progress) reportBegun() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reportBegunLocked(len(p.numbers))
}

// reportBegunLocked reports the first events that have begun, so many at most.
func (p *progress) reportBegunLocked(most int) {
	l := p.link()
	for most = min(most, len(p.numbers)); most > 0 && l != nil; {
		some := p.numbers[:min(most, link.MaxBegun)]
		if l.Send(&link.BegunEvents{Numbers: some}) != nil {
			return // tried again with the next one
		}
		p.numbers = p.numbers[len(some):]
		most -= len(some)
	}
}

// restoreOutcomes reads the outcomes of earlier runs of the agent, and sends them to the network process. It must come before
// the network process joins the cluster, so that no host receives an answer without them.
func (p *progress) restoreOutcomes(l *link.Link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	all, err := p.file.read()
	if err != nil {
		p.file.logger.Warn("cannot read what handlers did before the restart", "file", p.file.path, "error", err)
		return nil
	}
	p.interrupted = make(map[outcome.ID]interruption)
	for some := range slices.Chunk(all, link.MaxOutcomes) {
		message := new(link.Outcomes)
		for _, one := range some {
			p.outcomes.Change(one.id, func(o *outcome.Outcome) { *o = one.value })
			if one.value.Waiting > 0 {
				p.interrupted[one.id] = interruption{one.value.Waiting, one.expires}
			}
			message.All = append(message.All, link.Outcome{Event: one.id, Now: one.value})
		}
		if err := l.Send(message); err != nil {
			return err
		}
	}
	return nil
}

// takeInterrupted returns how many of these handlers had not ended at the last stop of the agent. They count only once.
func (p *progress) takeInterrupted(id outcome.ID, handlers uint32) uint32 {
	one := p.interrupted[id]
	taken := min(handlers, one.handlers)
	if one.handlers -= taken; one.handlers > 0 {
		p.interrupted[id] = one
	} else {
		delete(p.interrupted, id)
	}
	return taken
}

// closeFile closes the file of outcomes.
func (p *progress) closeFile() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.file.close()
}

// endInterrupted ends the wait for handlers of events that have expired since the agent was stopped.
func (p *progress) endInterrupted(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, one := range p.interrupted {
		if now.After(one.expires) {
			delete(p.interrupted, id)
			p.changeLocked(id, one.expires, func(o *outcome.Outcome) {
				o.Waiting -= min(o.Waiting, one.handlers)
				o.Missed = 1
			})
		}
	}
}

// noteDispatched notes for how many handlers an event is.
func (p *progress) noteDispatched(e handler.Event, handlers int) {
	if handlers > 0 {
		p.changeOutcome(e, func(id outcome.ID, o *outcome.Outcome) {
			o.Waiting += uint32(handlers) - p.takeInterrupted(id, uint32(handlers))
		})
	}
}

// noteCutShort notes that the last end of the agent has cut a run short, which is not repeated.
func (p *progress) noteCutShort(e handler.Event) {
	p.changeOutcome(e, func(id outcome.ID, o *outcome.Outcome) {
		o.Waiting -= min(o.Waiting, p.takeInterrupted(id, 1))
		o.Runs++
		o.Missed = 1
	})
}

// noteRefused notes that no handler runs for an event, because the judge does not accept it.
func (p *progress) noteRefused(raw []byte) {
	id, err := rpcauth.EventID(raw)
	if err != nil {
		return
	}
	p.changeOutcome(handler.Event{Kind: handler.KindUser, EventID: id}, func(_ outcome.ID, o *outcome.Outcome) {
		if *o == (outcome.Outcome{}) { // else it has come before
			o.Dropped = 1
		}
	})
}

// noteRunEnded notes the result of a run.
func (p *progress) noteRunEnded(result handler.Result) {
	if errors.Is(result.Err, handler.ErrClosed) {
		return // the agent is stopping. The next run of the agent repeats the handler, or ends the wait for it.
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

// noteHandlerDropped notes that a handler will never run for an event.
func (p *progress) noteHandlerDropped(e handler.Event, why error) {
	p.finishHandler(e, func(o *outcome.Outcome) {
		if errors.Is(why, handler.ErrRemoved) {
			o.Removed++
		} else {
			o.Dropped++
		}
	})
}

// finishHandler changes the outcome of an event that one handler less has to do with.
func (p *progress) finishHandler(e handler.Event, f func(*outcome.Outcome)) {
	p.changeOutcome(e, func(_ outcome.ID, o *outcome.Outcome) {
		o.Waiting = max(1, o.Waiting) - 1 // the event may have been forgotten since
		f(o)
	})
}

// changeOutcome changes the outcome of an event of a client.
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
	change := p.latest[id]
	if change == nil {
		change = &link.Outcome{Event: id}
		if p.latest == nil {
			p.latest = make(map[outcome.ID]*link.Outcome)
		}
		p.latest[change.Event] = change
		p.changed = append(p.changed, change)
	}
	change.Now = now
	p.reportSoonLocked()
}
