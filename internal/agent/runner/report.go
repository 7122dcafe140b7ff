package runner

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"sync"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file builds the report with which a host answers questions about its runs.

// maxReportCalls limits the calls that wait for a sync of the records.
const maxReportCalls = 1024

// reportRuns answers link.ReportRequest. It verifies the question, and omits the parts that its client may not read. It
// stores a final result before it reports that result.
func (r *Runner) reportRuns(_ context.Context, m *link.ReportRequest) (*secgossipv1.RunReport, error) {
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
	report, rd := &secgossipv1.RunReport{Name: asked.GetName()}, r.newReader(q.Token)
	outputName, unusedFiles := asked.GetName(), sync.OnceValue(r.listUnusedFiles)
	for _, id := range asked.GetEvents() {
		record := r.engine.FindEvent(hex.EncodeToString(id), true)
		if record == nil {
			report.Events = append(report.Events, new(secgossipv1.EventState))
			continue
		}
		mayRead := rd.mayReadName(record.Name)
		event := describeEvent(record, r.findBlockedReason(record), mayRead)
		if len(record.Runs) == 0 && record.Name != "" {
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
		report.Output = r.listOutput(outputName, asked, rd)
	}
	if asked.GetProgress() {
		report.Value = r.describeValue(asked.GetName(), m.Latest)
		r.hideTexts(report.Value, rd)
		if q.Name == rpcauth.WaitQuery && report.Value.GetState() == verdict.WordDone {
			report.Value.NoNotes = r.hasNoNotes(report.Value) // a completed value needs no list of unused files
		} else {
			addUnusedFiles(report.Value, unusedFiles())
		}
	}
	if asked.GetRuns() {
		filter := handler.RunFilter{Name: asked.GetName(), IsLatest: asked.GetLatest()}
		if len(asked.GetEvents()) > 0 {
			filter.EventID = hex.EncodeToString(asked.GetEvents()[0])
		}
		addRuns(report, r.engine.Runs(filter), rd)
	}
	return report, nil
}

// reportState answers link.StateRequest.
func (r *Runner) reportState(_ context.Context, m *link.StateRequest) (*secgossipv1.EventState, error) {
	record := r.engine.FindEvent(hex.EncodeToString(m.Event[:]), false)
	if record == nil {
		return new(secgossipv1.EventState), nil
	}
	blockedReason := ""
	if m.TestsHandlers {
		blockedReason = r.findBlockedReason(record)
	}
	return describeEvent(record, blockedReason, false), nil
}

// describeEvent converts a record. blockedReason is the result of findBlockedReason. Without mayRead, the result has no
// names and no reasons.
func describeEvent(record *handler.EventRecord, blockedReason string, mayRead bool) *secgossipv1.EventState {
	event := &secgossipv1.EventState{HasRecord: true}
	for _, run := range record.Runs {
		isBlocked := run.State.IsOpen() && blockedReason != ""
		if isBlocked {
			run.Reason = blockedReason
		}
		job := describeJob(run, mayRead)
		job.Blocked = isBlocked
		event.Jobs = append(event.Jobs, job)
	}
	return event
}

// findBlockedReason returns why a job cannot run if an event waits only for such jobs, and otherwise "".
func (r *Runner) findBlockedReason(record *handler.EventRecord) (reason string) {
	listStats := sync.OnceValue(r.engine.Stats)
	for _, run := range record.Runs {
		if !run.State.IsOpen() {
			continue
		}
		// The problem of a repaired job lasts until its first run has ended.
		stats := listStats()
		if run.Number >= len(stats) || !stats[run.Number].CannotRun || stats[run.Number].Running > 0 {
			return ""
		}
		reason = stats[run.Number].Cause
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
