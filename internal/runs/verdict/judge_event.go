package verdict

import (
	"cmp"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// jobVerdicts holds the verdict for each outcome.State. Its reason applies if the host has sent none.
var jobVerdicts = map[outcome.State]Host{
	outcome.Queued:      OfState(Running),
	outcome.Requeued:    OfState(Running),
	outcome.Begun:       OfState(Running),
	outcome.Done:        OfState(Done),
	outcome.Failed:      OfState(Failed),
	outcome.Stopped:     OfState(Stopped),
	outcome.Interrupted: OfState(Interrupted),
	outcome.Unchecked:   OfState(Unchecked),
	outcome.Expired:     OfState(Expired),
	outcome.Removed:     OfState(Removed),
	outcome.Dropped:     OfState(Skipped),
	outcome.Stalled:     OfState(Skipped).withReason("the agent was down or stuck for too long"),
}

// refusalVerdicts is like jobVerdicts, for each outcome.Refusal.
var refusalVerdicts = map[outcome.Refusal]Host{
	outcome.RefusedSigner:  OfState(Unlisted),
	outcome.RefusedPayload: OfState(HasPayload),
	outcome.RefusedHosts:   OfState(TooWide),
	outcome.RefusedQueue:   OfState(Skipped).withReason("its queue was full"),
}

// byUrgency lists the states of jobs. If a host has several jobs, the earliest of their states decides.
var byUrgency = []State{
	Running, Blocked, Failed, Stopped, RecordLost, Unchecked, Interrupted, Expired, Unlisted, HasPayload, TooWide,
	Skipped, Removed, Done,
}

// OfEvent judges the report of a host about an event. isNamed is true if the caller has named the host.
func OfEvent(event *secgossipv1.EventState, isNamed bool) Host {
	if !event.GetHasRecord() {
		return OfState(RecordLost)
	}
	if len(event.GetJobs()) == 0 {
		return OfState(OfMissingJob(isNamed, event.GetHasUnusableFile()))
	}
	var jobs []Host
	for _, job := range event.GetJobs() {
		jobs = append(jobs, OfJob(job))
	}
	slices.SortStableFunc(jobs, func(a, b Host) int {
		return cmp.Compare(slices.Index(byUrgency, a.State), slices.Index(byUrgency, b.State))
	})
	failure := slices.IndexFunc(jobs, func(job Host) bool {
		return job.State != Running && job.State != Blocked && job.State != Done
	})
	if jobs[0].State == Running && failure >= 0 {
		return OfState(Failing).withReason(jobs[failure].Reason)
	}
	if jobs[0].State == Expired && jobs[len(jobs)-1].State == Done { // the event had arrived before a restart
		return OfState(Interrupted).withReason("the event expired during a restart, after another job had run")
	}
	return jobs[0]
}

// OfJob judges the record of one job.
func OfJob(job *secgossipv1.JobState) Host {
	host, isKnown := jobVerdicts[outcome.State(job.GetState())]
	switch {
	case !isKnown: // also a state of a later release
		return OfState(RecordLost).withReason(job.GetReason())
	case host.State == Running && job.GetBlocked():
		host = OfState(Blocked)
	case host.State == Running, host.State == Done:
		return host
	case host.State == Stopped && !job.GetHasRun():
		host = OfState(Skipped).withReason("a client removed it from the queue")
	case host.State == Skipped:
		host = cmp.Or(refusalVerdicts[outcome.Refusal(job.GetRefusal())], host)
	}
	return host.withReason(job.GetReason())
}

// withReason returns h with another reason, unless that reason is empty.
func (h Host) withReason(reason string) Host {
	h.Reason = cmp.Or(reason, h.Reason)
	return h
}

// IsNamedBy reports whether the record of a host shows that an event has selected that host by its name.
func IsNamedBy(event *secgossipv1.EventState, node string) bool {
	return event.GetName() != "" && slices.Contains(event.GetTargets().GetNodes(), node)
}

// Counts holds the number of a host's jobs in each group of states.
type Counts struct {
	Waiting, Runs, Failures, Dropped, Removed uint32

	Missed uint32 // 1 if the event expired first, or a restart interrupted a run
}

// CountJobs returns the counts that commands show. A job without a known result counts as a run only if another job
// decides the verdict, so that no hint repeats that job.
func CountJobs(event *secgossipv1.EventState) (c Counts) {
	if OfEvent(event, false).State == RecordLost {
		return c
	}
	for _, job := range event.GetJobs() {
		switch OfJob(job).State {
		case Running, Blocked:
			c.Waiting++
		case Done, RecordLost, Unchecked:
			c.Runs++
		case Failed, Stopped:
			c.Runs++
			c.Failures++
		case Interrupted:
			c.Runs++
			c.Missed = 1
		case Expired:
			c.Missed = 1
		case Removed:
			c.Removed++
		default:
			c.Dropped++
		}
	}
	return c
}
