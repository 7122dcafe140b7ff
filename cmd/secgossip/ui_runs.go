package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// readPageRuns returns the latest runs on a host with their output, newest first. If id is not empty, it returns only
// the runs for that value or event.
func (w *watcher) readPageRuns(ctx context.Context, host, id string) ([]ui.Run, error) {
	s, view := w.session, w.latestView()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	canList := s.operator == nil || s.isGranted(rpcauth.Monitor) || s.host != nil && host == view.Health.Node
	var listed []*secgossipv1.Run
	var err error
	switch req := (&secgossipv1.ListRunsRequest{EventId: id}); {
	case canList && host == view.Health.Node:
		var answer *secgossipv1.ListRunsResponse
		answer, err = s.ListRuns(ctx, req)
		listed = answer.GetRuns()
	case s.operator == nil:
		err = errors.New("the runs of other hosts need a client with the grant monitor")
	case canList:
		listed, err = s.runsOfHost(ctx, host, req)
	}
	if err != nil {
		return nil, errors.New(rpc.ErrorText(s.explainCallError(err)))
	}
	runs := convertAll(listed, func(run *secgossipv1.Run) ui.Run { return pageRunOf(viewOfRun(run)) })
	// Only the query for a name returns active runs and the output of actions. That query needs no monitor grant.
	for _, v := range view.values {
		isUnsettled := slices.ContainsFunc(v.Hosts, func(h activity.HostValue) bool {
			return h.Node == host && (!canList || h.State == activity.Running || h.State == activity.Failed)
		})
		if !isUnsettled || s.operator == nil {
			continue
		}
		for _, output := range s.askForOutput(ctx, v.Name, host)[host].GetRuns() {
			if id == "" || output.GetId() == id {
				runs = addRunOutput(runs, v.Name, output)
			}
		}
	}
	if len(runs) == 0 && !canList {
		return nil, errors.New("earlier runs need a client with the grant monitor")
	}
	slices.SortStableFunc(runs, func(a, b ui.Run) int { return b.Begin.Compare(a.Begin) })
	return runs, nil
}

func pageRunOf(v runView) ui.Run {
	run := ui.Run{
		ID: safeText(v.EventID), Title: strings.TrimSpace(safeText(v.Name) + " " + inputText([]byte(v.Text))),
		Client: safeText(v.Principal), Seconds: v.DurationMS / 1000, Begin: v.Begin,
		State: activity.Done, Notes: convertAll(v.Notes, safeText),
	}
	if v.Name == "" {
		run.Title = safeText(v.Event)
	} else if v.Event == "query" {
		run.Title = "Query " + run.Title
	}
	if v.Error != "" {
		run.State, run.Reason = activity.Failed, safeText(v.Error)
	} else if v.ExitCode != 0 {
		run.State, run.Reason = activity.Failed, fmt.Sprint("exit code ", v.ExitCode)
	}
	run.Outputs = slices.Concat(outputOf("stdout", v.Stdout), outputOf("stderr", v.Stderr))
	if omitted := v.StdoutOmitted + v.StderrOmitted; omitted > 0 {
		run.Notes = append(run.Notes, fmt.Sprintf("%d bytes in the middle of the output are not shown", omitted))
	}
	return run
}

// addRunOutput adds the output of a failed action to its run. It first adds the run if runs lacks it.
func addRunOutput(runs []ui.Run, name string, output *secgossipv1.RunOutput) []ui.Run {
	begin := timeOf(output.GetBegin())
	i := slices.IndexFunc(runs, func(run ui.Run) bool { return run.ID == output.GetId() && run.Begin.Equal(begin) })
	if i < 0 {
		run := ui.Run{
			ID: safeText(output.GetId()), Title: name + " " + inputText(output.GetText()), Begin: begin,
			State: activity.Done, Notes: convertAll(output.GetNotes(), safeText), IsHidden: output.GetHidden(),
			Outputs: slices.Concat(outputOf("stdout", output.GetStdout()), outputOf("stderr", output.GetStderr())),
		}
		if output.GetActive() {
			run.State = activity.Running
		} else if output.GetFailed() {
			run.State = activity.Failed
		}
		i, runs = len(runs), append(runs, run)
	}
	action := outputOf("action "+safeText(output.GetAction()), output.GetActionOutput())
	runs[i].Outputs = append(runs[i].Outputs, action...)
	return runs
}

// outputOf returns the escaped output of one stream, or nil if the stream is empty.
func outputOf(source string, output []byte) []ui.Output {
	if text := strings.Trim(string(output), "\r\n"); text != "" {
		return []ui.Output{{Source: source, Text: outputText(text)}}
	}
	return nil
}
