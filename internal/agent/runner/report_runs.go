package runner

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file converts the rows of the table for a report.

// maxReportSize leaves room for the rest of a reply, which may have 1 MiB.
const maxReportSize = 900 << 10

// describeJob returns the state of a run. Without mayRead, the result has no name and no reason.
func describeJob(run handler.Run, mayRead bool) *secgossipv1.JobState {
	shown := &secgossipv1.JobState{
		State: string(run.State), Refusal: string(run.Refusal), HasRun: run.HasRun(), HasNotes: run.HasNotes,
	}
	if mayRead {
		shown.Job = link.TruncateText(run.JobName, link.MaxName)
		shown.Reason = link.TruncateText(run.Reason, link.MaxName)
	}
	return shown
}

// describeRun is like describeJob, with the details for a list.
func describeRun(run handler.Run, rd reader) *secgossipv1.JobState {
	shown, e := describeJob(run, true), run.Event
	shown.Event, shown.Id, shown.Client, shown.Ltime = cmp.Or(e.Name, e.KindName()), e.EventID(), e.Client, e.LTime
	shown.Begin, shown.End, shown.Retries = run.Begin, run.End, uint32(run.Retries)
	shown.IsValue, shown.InHistory = e.IsValue(), run.IsInHistory
	shown.Undone, shown.Dismissed, shown.StopRefusal = run.IsUndone, run.IsDismissed, run.StopRefusal
	switch {
	case !rd.mayReadText(run):
	case run.IsInHistory, e.IsValue():
		shown.Text = e.Text
	case run.Argument != "":
		shown.Text = []byte(run.Argument)
	case run.IsUndone && e.Input != nil:
		shown.Text = e.Input.Payload
	}
	return shown
}

// addRuns adds a list to a report. It omits the runs for names that the reader may not see, because a job's name is no
// event name. Such a run stays without its details if it keeps a stop or a dismissal from succeeding.
func addRuns(report *secgossipv1.RunReport, list handler.RunList, rd reader) {
	for _, spec := range list.Jobs {
		job := &secgossipv1.SelectedJob{Job: link.TruncateText(spec.Label(), link.MaxName)}
		for _, filter := range spec.Filters {
			if filter.Kind == handler.KindValue && rd.mayReadName(filter.Name) {
				job.Values = append(job.Values, link.TruncateText(filter.Name, link.MaxName))
			}
		}
		report.Jobs = append(report.Jobs, job)
	}
	report.Omitted = uint32(list.OmittedCount)
	size := proto.Size(report)
	for _, run := range list.Runs {
		isReadable := rd.mayReadName(cmp.Or(run.Event.Name, run.Event.KindName()))
		if !isReadable && run.StopRefusal == "" && !run.IsStopping {
			continue
		}
		if len(report.Runs) == outcome.MaxListedRuns || size > maxReportSize {
			report.Omitted++
			continue
		}
		shown := describeRun(run, rd)
		if !isReadable {
			shown = &secgossipv1.JobState{
				Job: shown.Job, State: shown.State, HasRun: shown.HasRun, Ltime: shown.Ltime,
				StopRefusal: shown.StopRefusal,
			}
		}
		report.Runs = append(report.Runs, shown)
		size += proto.Size(shown)
	}
}
