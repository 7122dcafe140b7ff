package runlog

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file decides whether a queue survives a restart. The time in a queue is free. Only the outage of the agent
// counts against the life of a queued event.

// aliveInterval is the minimum time between two updates of header.AliveAt. Prune is called at least once a minute, so
// after a crash that time is less than outcome.OutageTolerance too old.
const aliveInterval = 30 * time.Second

// isUnclaimed reports whether a job waits for the network process to deliver its event again.
func (j Job) isUnclaimed() bool { return j.State.IsWaiting() && !j.isClaimed }

// noteAliveLocked records that the agent is running, if a job may still start. It does nothing until all queues are
// restored, because a second restart would then hide a long outage.
func (l *Log) noteAliveLocked() {
	if len(l.neededJobs) == 0 || time.Since(l.aliveNotedAt) < aliveInterval {
		return
	}
	for _, e := range l.records {
		if slices.ContainsFunc(e.Jobs, Job.isUnclaimed) {
			return
		}
	}
	l.aliveNotedAt = time.Now()
	l.header.AliveAt, l.header.BootID = l.aliveNotedAt.UnixMilli(), l.config.BootID
	l.file.isHeaderChanged = true
	l.file.writeChanges(l)
}

// IsAwaited reports whether a job has waited for an event since before the restart. The record then proves that the
// event arrived in time.
func (l *Log) IsAwaited(event Record) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := cmp.Or(l.records[event.ownID()], l.records[event.ID])
	isSame := e != nil && e.Client == event.Client && e.Name == event.Name && e.Expires == event.Expires
	return isSame && slices.ContainsFunc(e.Jobs, Job.isUnclaimed)
}

// FindStallReason returns why an awaited event that has expired may not run, or "" if it may. life is the --ttl of the
// event. If the clock was set back, the difference counts as an outage.
func (l *Log) FindStallReason(life time.Duration) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.header.AliveAt == 0: // as in the file of an earlier release
		return "the agent restarted, and the event had expired"
	case l.header.BootID != l.config.BootID || l.config.BootID == "":
		return "the host booted, and the event had expired" // the job may have caused the boot, or the disk may be old
	case time.Since(time.UnixMilli(l.header.AliveAt)).Abs() >= life+outcome.OutageTolerance:
		return "the agent was down for longer than the event's --ttl"
	}
	return ""
}
