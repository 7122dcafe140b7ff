package runner

import (
	"maps"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file restores the outcomes after a restart, and accounts for the handlers that the restart has interrupted.

// interruption counts the handlers of an event that had not ended when the agent stopped. The network process delivers
// the event again until it expires.
type interruption struct {
	handlers uint32
	line     storedOutcome
}

// restoreOutcomes reads the outcomes from before the restart and sends them to the network process. It must
// run before that process joins the cluster, so that no host receives an answer without them.
func (p *progress) restoreOutcomes(l *link.Link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = disk.SyncFile(p.file.path) // after an error, the first change still rewrites the file
	all, err := p.file.read()
	if err != nil {
		p.file.logger.Warn("cannot read the handler results from before the restart", "file", p.file.path, "error", err)
		return nil
	}
	p.order.restore(all)
	p.interruptions = make(map[outcome.ID]interruption)
	p.earlierHandlers = make(map[outcome.ID]uint32)
	var outcomes []link.Outcome
	for _, stored := range all {
		if o := stored.value; stored.handlers == 0 && o.WaitingCount > 0 { // an earlier release has written the line
			stored.handlers = countJobs(o)
		}
		p.earlierHandlers[stored.id] = stored.handlers
		p.outcomes.Change(stored.id, func(o *outcome.Outcome) { *o = stored.value })
		if stored.value.WaitingCount > 0 {
			p.interruptions[stored.id] = interruption{stored.value.WaitingCount, stored}
			p.setActiveLocked(stored.id, activeEvent{handlers: stored.handlers, hasBegun: stored.hasBegun})
		}
		stored.value.HasBegun = stored.hasBegun
		outcomes = append(outcomes, link.Outcome{Event: stored.id, Now: stored.value})
	}
	return sendProgress(l, link.Progress{Outcomes: outcomes})
}

// takeInterrupted reduces the event's count of interrupted handlers by at most handlers, and returns the
// reduction. Callers use the result to avoid counting a handler twice.
func (p *progress) takeInterrupted(id outcome.ID, handlers uint32) uint32 {
	interrupted := p.interruptions[id]
	taken := min(handlers, interrupted.handlers)
	interrupted.handlers -= taken
	if interrupted.handlers > 0 {
		p.interruptions[id] = interrupted
	} else {
		delete(p.interruptions, id)
	}
	return taken
}

// noteCutShort records a run that the last stop or crash interrupted and that is not repeated.
//
// It ignores an event that already has a result, because a power cut can bring back the trace file of a counted run.
// The other handlers of that event are counted by endLostRuns, the next delivery or expireInterrupted.
func (p *progress) noteCutShort(e handler.Event) {
	p.changeOutcome(e, func(id outcome.ID, o *outcome.Outcome) {
		if p.interruptions[id].line.value.Runs > 0 || o.WaitingCount == 0 && o.Runs > 0 {
			return
		}
		o.WaitingCount -= min(o.WaitingCount, p.takeInterrupted(id, 1))
		o.Runs++
		o.MissedCount = 1
	})
}

// endLostRuns marks runs as cut short if they began before the restart and left neither a result nor a trace
// file. Call it after handler.Runner.Repeat, which accounts for the other runs.
func (p *progress) endLostRuns() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, interrupted := range p.interruptions {
		if interrupted.line.hasBegun {
			p.endUndeliveredLocked(interrupted.line, interrupted.handlers, countAsExpired)
		}
	}
}

// endRemovedHandlers marks handlers as removed if an event has waited for more handlers than match it after the
// restart. Call it after endLostRuns.
func (p *progress) endRemovedHandlers(countHandlers func(name string) int) {
	p.mu.Lock()
	all := maps.Clone(p.interruptions)
	p.mu.Unlock()
	for _, interrupted := range all {
		matching := uint32(countHandlers(interrupted.line.name)) // takes a lock that must precede p.mu
		if interrupted.line.name == "" || matching >= interrupted.handlers {
			continue
		}
		p.mu.Lock()
		p.endUndeliveredLocked(interrupted.line, interrupted.handlers-matching, countAsRemoved)
		p.mu.Unlock()
	}
}

// expireInterrupted marks interrupted handlers as missed if their event has expired, because the event will not
// be delivered again.
func (p *progress) expireInterrupted(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, interrupted := range p.interruptions {
		if now.After(interrupted.line.expiresAt) {
			p.endUndeliveredLocked(interrupted.line, interrupted.handlers, countAsExpired)
		}
	}
}
