package runner

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/runlog"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file builds the report with which a host answers questions about its runs.

// maxReportCalls limits the calls that wait for a sync of the records.
const maxReportCalls = 1024

// reportRuns answers link.ReportRequest. It verifies the question, and omits the parts that its client may not read. It
// stores a final result before it reports that result.
func (r *Runner) reportRuns(_ context.Context, m *link.ReportRequest) (*secgossipv1.RunReport, error) {
	r.beginOnce.Do(r.beginRuns) // an action that has outlived the previous agent must not count as interrupted
	q, err := r.verifier.signatures.VerifyQuery(m.Raw, r.verifier.now())
	if err != nil {
		return nil, err
	}
	if !question.IsReport(q.Name) { // VerifyQuery has checked the grant for the name only in these queries
		return nil, fmt.Errorf("query %q does not ask for a report", q.Name)
	}
	asked, err := question.ParseReport(q.Payload)
	if err != nil {
		return nil, err
	}
	report, outputName := &secgossipv1.RunReport{Name: asked.GetName()}, asked.GetName()
	unusedFiles := sync.OnceValue(r.listUnusedFiles)
	for _, id := range asked.GetEvents() {
		record, hasRecord := r.runs.Lookup(hex.EncodeToString(id))
		mayRead := q.Token.RequireValueRead(record.Name) == nil
		event := &secgossipv1.EventState{
			HasRecord: hasRecord, Jobs: describeJobs(r.storeResult(record), r.findBlockedReason(record), mayRead),
		}
		if len(record.Jobs) == 0 && record.Name != "" {
			event.HasUnusableFile = hasUnusableFile(unusedFiles(), record.Name)
		}
		if asked.GetTargets() {
			event.Name, event.Targets = record.Name, encodeTargets(record.Targets)
		}
		if mayRead {
			outputName = cmp.Or(outputName, record.Name)
		}
		report.Events = append(report.Events, event)
	}
	if asked.GetOutput() && outputName != "" {
		report.Output = r.listOutput(outputName, asked, q.Token)
	}
	if asked.GetProgress() {
		report.Value = r.describeValue(asked.GetName(), m.Latest)
		if q.Name == rpcauth.WaitQuery && report.Value.GetState() == verdict.WordDone {
			report.Value.NoNotes = r.hasNoNotes(report.Value) // a completed value needs no list of unused files
		} else {
			addUnusedFiles(report.Value, unusedFiles())
		}
		if asked.GetHistory() {
			report.Value.History = r.encodeHistory(asked.GetName())
		}
	}
	return report, nil
}

// reportState answers link.StateRequest.
func (r *Runner) reportState(_ context.Context, m *link.StateRequest) (*secgossipv1.EventState, error) {
	r.beginOnce.Do(r.beginRuns)
	record, hasRecord := r.runs.Lookup(hex.EncodeToString(m.Event[:]))
	blockedReason := ""
	if m.TestsHandlers {
		blockedReason = r.findBlockedReason(record)
	}
	return &secgossipv1.EventState{HasRecord: hasRecord, Jobs: describeJobs(record.Jobs, blockedReason, false)}, nil
}

// storeResult syncs a final result, and returns the jobs of the record. The result of a run stays true on a full disk.
// But a dropped job becomes unknown then, because it could still get its event after a restart.
func (r *Runner) storeResult(record runlog.Record) []runlog.Job {
	if record.IsOpen() || len(record.Jobs) == 0 || r.runs.Sync() == nil {
		return record.Jobs
	}
	jobs := slices.Clone(record.Jobs)
	for i, job := range jobs {
		isRefusedAgain := job.State == runlog.Expired || (job.Refusal != "" && job.Refusal != runlog.RefusedQueue)
		if !job.HasRun() && !isRefusedAgain {
			jobs[i] = runlog.Job{Key: job.Key, State: runlog.Unknown}
		}
	}
	return jobs
}

// describeJobs converts the jobs of a record. blockedReason is the result of findBlockedReason. Without mayRead, the
// result has no names and no reasons.
func describeJobs(jobs []runlog.Job, blockedReason string, mayRead bool) (all []*secgossipv1.JobState) {
	for _, job := range jobs {
		shown := &secgossipv1.JobState{
			State: string(job.State), Refusal: string(job.Refusal), HasRun: job.HasRun(), HasNotes: job.HasNotes,
			Blocked: job.State.IsOpen() && blockedReason != "",
		}
		if shown.Blocked {
			job.Reason = blockedReason
		}
		if mayRead {
			shown.Job = link.TruncateText(job.Name(), link.MaxName)
			shown.Reason = link.TruncateText(job.Reason, link.MaxName)
		}
		all = append(all, shown)
	}
	return all
}

// findBlockedReason returns why a handler cannot run if an event waits only for such handlers, and otherwise "".
func (r *Runner) findBlockedReason(record runlog.Record) (reason string) {
	waiting := len(slices.DeleteFunc(slices.Clone(record.Jobs), func(j runlog.Job) bool { return !j.State.IsOpen() }))
	if waiting == 0 {
		return ""
	}
	event := handler.Event{Kind: handler.KindUser, Name: record.Name}
	for _, s := range r.handlers.Stats() {
		// The problem of a repaired handler lasts until its first run has ended.
		p := link.NewError(s.Problem)
		if p != nil && p.Code == problem.HandlerCannotRun.Code && s.Running == 0 && s.Spec.Matches(event) {
			waiting--
			reason = p.Text
		}
	}
	if waiting > 0 {
		return ""
	}
	return reason
}

// encodeTargets converts the filters of an event. It returns nil if they are not known.
func encodeTargets(targets *outcome.Targets) *secgossipv1.EventTargets {
	if targets == nil {
		return nil
	}
	encoded := &secgossipv1.EventTargets{Nodes: targets.Nodes}
	for _, filter := range targets.Tags {
		encoded.Tags = append(encoded.Tags, &secgossipv1.EventTagFilter{Tag: filter.Tag, Expression: filter.Expr})
	}
	return encoded
}
