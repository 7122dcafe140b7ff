package main

import (
	"context"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
)

// historyRounds is the number of polls after which the history of a finished value is read again, because events add
// entries too.
const historyRounds = 12

// pollValues updates the values in the view, with the progress of each host, until ctx ends. It returns early if
// the session has no client, or the client may not list values.
func (w *watcher) pollValues(ctx context.Context) {
	if w.session.operator == nil {
		return // a query needs the signature of a client
	}
	for round := 0; ctx.Err() == nil; retry.Sleep(ctx, outcomePollInterval) {
		listed, err := w.session.ListValues(ctx, new(secgossipv1.ListValuesRequest))
		if exitCode(err) == exitForbidden {
			return // the agent would refuse and audit every attempt
		}
		if err != nil {
			continue // askStatus reports an unreachable agent
		}
		before := w.latestView()
		var views []*valueView
		histories := make(map[string][]pastRunView)
		for _, value := range listed.GetValues() {
			view := newValueView(value)
			if i := slices.IndexFunc(before.values, func(v *valueView) bool { return v.ID == view.ID }); i >= 0 {
				view.Hosts = before.values[i].Hosts
			}
			// Every host answers the query, so the loop skips a value that all hosts have completed.
			isFinished := isValueFinished(view, before.Members)
			if !isFinished {
				if hosts, err := w.session.Progress(ctx, value); err == nil {
					view.addHosts(hosts)
				}
			}
			histories[view.Name] = before.histories[view.Name]
			if !isFinished || round%historyRounds == 0 {
				if history, err := w.session.readHistory(ctx, view.Name); err == nil {
					histories[view.Name] = history.Runs
				}
			}
			views = append(views, view)
		}
		round++
		w.updateView(func(now *clusterView) { now.values, now.histories = views, histories })
	}
}

// isValueFinished reports whether each live member has completed a value or has no handler for it.
func isValueFinished(value *valueView, members []watchedMember) bool {
	if value.Hosts == nil {
		return false
	}
	isFinished := make(map[string]bool)
	for _, h := range *value.Hosts {
		isFinished[h.Node] = h.State == reconcile.StateDone || h.State == reconcile.StateNoHandler
	}
	return !slices.ContainsFunc(members, func(m watchedMember) bool { return isLive(m.Status) && !isFinished[m.Name] })
}
