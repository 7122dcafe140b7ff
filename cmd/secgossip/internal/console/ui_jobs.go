package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file reads the records of the hosts for the browser page. The agent audits each refused call, so each function
// first checks the client's grants.

// explainPageError returns the error of a call as the page shows it.
func explainPageError(s *session.Session, err error) error {
	return errors.New(term.SafeText(cluster.DescribeError(s.ExplainCallError(err))))
}

// askForRuns sends a question for runs, and returns the answers with the reason why they are incomplete.
func askForRuns(ctx context.Context, s *session.Session, q question.Jobs) (all cluster.JobRuns, note string, _ error) {
	if !s.IsGranted(rpcauth.Monitor) && !s.IsAllowed(rpcauth.EventGrant(q.Name)) {
		return all, "", errors.New("to see the runs of jobs, use a client with the monitor grant")
	}
	all, err := cluster.AskForJobRuns(ctx, s, q)
	switch {
	case err != nil:
		return all, "", explainPageError(s, err)
	case len(all.MissingNodes) > 0:
		note = "no answer from " + term.JoinHosts(all.MissingNodes)
	case !all.HasJob && len(all.Runs) == 0 && q.Name != outcome.AllJobs:
		note = "no host has a job with this name"
	case all.OmittedCount > 0:
		note = fmt.Sprint("additional queued or undone events: ", all.OmittedCount)
	}
	slices.Reverse(all.Runs)
	return all, note, nil
}

func pageJobRunOf(run cluster.JobRun) ui.JobRun {
	for _, text := range []*string{&run.Node, &run.Job, &run.Event, &run.Client, &run.Reason, &run.ID} {
		*text = term.SafeText(*text)
	}
	run.StopRefusal = ""
	return ui.JobRun{JobRun: run, Text: run.ResultText(), Took: run.DurationText()}
}

func readRunList(ctx context.Context, s *session.Session, q question.Jobs) (ui.RunList, error) {
	all, note, err := askForRuns(ctx, s, q)
	return ui.RunList{Runs: lists.Convert(all.Runs, pageJobRunOf), Note: note}, err
}

// ReadJobRuns implements ui.Page.JobRuns.
func ReadJobRuns(ctx context.Context, s *session.Session, job, host string) (ui.RunList, error) {
	if job == "" {
		return readRunList(ctx, s, question.Jobs{Name: outcome.AllJobs, Nodes: []string{host}})
	}
	q := question.Jobs{Name: outcome.TrimJobPrefix(job)}
	if err := q.Check(); err != nil {
		return ui.RunList{}, err
	}
	return readRunList(ctx, s, q)
}

// ReadEvent implements ui.Page.Event. The ID of a value has runs, but no outcome.
func ReadEvent(ctx context.Context, s *session.Session, idText, name string) (event ui.Event, _ error) {
	id, err := cluster.ParseEventID(idText)
	if err != nil {
		return event, errors.New("this address has no event ID")
	}
	if !cluster.CanAskOutcomes(s) {
		event.Note = cluster.ResultsGrantNote
	} else if err := addOutcome(ctx, s, id, &event); err != nil {
		return event, explainPageError(s, err)
	}
	event.Name = cmp.Or(event.Name, name)
	if rpcauth.CheckEventName(event.Name) != nil {
		event.Name = ""
		return event, nil
	}
	list, err := readRunList(ctx, s, question.Jobs{Name: event.Name, EventID: fmt.Sprintf("%x", id[:])})
	event.Runs = list.Runs
	if err != nil {
		event.Note = err.Error()
	} else if event.State == "" {
		event.Note = cmp.Or(event.Note, list.Note)
	}
	return event, nil
}

// addOutcome adds the verdicts of the hosts, unless no host has a record of the event.
func addOutcome(ctx context.Context, s *session.Session, id outcome.ID, event *ui.Event) error {
	recorded, err := cluster.AskOutcome(ctx, s, id, nil)
	hasRecord := len(verdict.ListHosts(recorded.States, verdict.RecordLost)) < len(recorded.Hosts)
	if err != nil || (!hasRecord && recorded.Name == "") {
		return err
	}
	event.Name, event.MayBeStep = recorded.Name, recorded.MayBeStep
	event.State, event.Result = recorded.Summarize()
	for node, host := range recorded.Verdicts() {
		event.Hosts = append(event.Hosts,
			ui.HostState{Node: term.SafeText(node), State: host.State.Word(), Detail: term.SafeText(host.Reason)})
	}
	sortHosts(event.Hosts)
	return nil
}
