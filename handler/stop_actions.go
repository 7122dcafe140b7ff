package handler

import (
	"cmp"
	"maps"
	"slices"
)

// This file stops the runs of actions: those of the stopped jobs, those that a handler has requested, and those that
// have outlived an agent without a record.

// stopActionsLocked ends the selected runs of all actions.
func (en *Engine) stopActionsLocked(req StopRequest, workers []*worker, stopped *StoppedJobs) {
	var all []*sharedAction
	for _, w := range workers {
		for _, name := range slices.Sorted(maps.Keys(w.actions)) {
			if !slices.Contains(all, w.actions[name]) {
				all = append(all, w.actions[name])
			}
		}
	}
	for _, shared := range all {
		isNamed, isSigner := en.selectsActionLocked(req, shared.Name)
		hasRun := func(other *sharedAction) bool { return other.Name == shared.Name && other.hasRun() }
		if isNamed && req.EventID == "" && !slices.ContainsFunc(all, hasRun) && shared.IsRunning() {
			en.followStrayRun(shared, stopped)
		}
		shared.stopRuns(req, stopped, func(by *actionRequests) (isSelected bool, refusal string) {
			e := by.run.event
			switch {
			case slices.Contains(stopped.activeRuns, by.run):
				return true, ""
			case by.isDirect: // stopJobs has decided
				return false, ""
			case by.worker == nil:
				return isNamed && req.EventID == "", findRefusal(req, e, isSigner)
			}
			isForAction := isNamed && (req.EventID == "" || req.EventID == e.EventID)
			return isForAction || by.worker.isSelectedBy(req, e),
				findRefusal(req, e, (isSigner || !isForAction) && by.worker.isSignerOf(req))
		})
	}
}

// selectsActionLocked reports whether a request has the name of an action or of its event. isSigner is false if the
// action has signers, and they exclude the client.
func (en *Engine) selectsActionLocked(req StopRequest, name string) (isNamed, isSigner bool) {
	for _, w := range en.jobs {
		if w.spec.AgentActions.Direct == name && w.spec.isSelectedByName(req.Name) {
			return true, w.isSignerOf(req)
		}
	}
	return name == req.Name, true
}

// checkActionStops returns an error if a stored stop of an action covers the event of a handler that requests it.
func (w *worker) checkActionStops(name string, e Event) error {
	if !e.isEventOrValue() {
		return nil
	}
	w.engine.mu.RLock()
	defer w.engine.mu.RUnlock()
	for _, stop := range w.engine.table.ListStops(e.LTime) {
		isNamed, isSigner := w.engine.selectsActionLocked(stop, name)
		isForAction := isNamed && (stop.EventID == "" || stop.EventID == e.EventID)
		if isForAction && findRefusal(stop, e, isSigner && w.isSignerOf(stop)) == "" {
			return newStopError(stop.Client)
		}
	}
	return nil
}

// followStrayRun adopts a run that a handler of the previous agent has requested, so that a stop can end it.
func (en *Engine) followStrayRun(shared *sharedAction, stopped *StoppedJobs) {
	if !shared.CanEndDetached() {
		stopped.addStrayRun(shared)
		return
	}
	run := shared.adoptRun(&actionRequests{run: new(activeRun)})
	en.followers.Go(func() { shared.awaitAdoptedRun(en.ctx, run, shared.Action) })
}

func (a *sharedAction) hasRun() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.activeRun != nil || a.adoptedRun != nil
}

// stopRuns withdraws the requests that judge selects without a refusal. It adds each affected run to stopped, unless
// the run belongs to a job with its own result.
func (a *sharedAction) stopRuns(
	req StopRequest, stopped *StoppedJobs, judge func(*actionRequests) (isSelected bool, refusal string),
) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, run := range a.listRunsLocked() {
		var allowed []*actionRequests
		for _, by := range slices.Concat(run.requesters, run.withdrawn) {
			switch isSelected, refusal := judge(by); {
			case isSelected && refusal == "":
				allowed = append(allowed, by)
			case isSelected && slices.Contains(run.requesters, by):
				stopped.addActionRun(run, by.run.event, req.Client, refusal)
			}
		}
		if len(allowed) == 0 {
			continue
		}
		a.withdrawLocked(run, func(by *actionRequests) bool { return slices.Contains(allowed, by) })
		if len(run.requesters) > 0 { // another event still needs the run
			continue
		}
		if run.stopLTime != 0 && req.LTime > run.stopLTime { // a resent request has the same Lamport time
			run.kill()
		}
		run.stopLTime = cmp.Or(run.stopLTime, req.LTime)
		if !allowed[0].isDirect {
			stopped.addActionRun(run, allowed[0].run.event, req.Client, "")
		}
	}
}
