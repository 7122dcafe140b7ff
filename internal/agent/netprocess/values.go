package netprocess

import (
	"encoding/hex"
	"errors"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/secgossip"
)

// auditValueChanges records in the audit log that clients have set or unset these values, and wakes forwardValues.
func (p *process) auditValueChanges(changed []secgossip.Value) {
	for _, v := range changed {
		record := audit.Record{
			Action: "set", Actor: v.Principal, Token: hex.EncodeToString(v.TokenID[:]), Name: v.Name,
			Detail: hex.EncodeToString(v.ID[:]) + " through " + v.Keeper,
		}
		if len(v.Text) == 0 {
			record.Action = "unset"
		}
		p.audits.addRecord(record)
	}
	pace.WakeLoop(p.runner.valuesChanged)
}

// forwardValues sends the values to the runner after each change, until the agent stops.
func (p *process) forwardValues() {
	for hadValues := false; ; {
		// Read IsCurrent before the values, so that outdated values are never marked as current.
		values := &link.Values{IsCurrent: p.node.HasCurrentValues()}
		values.Items = p.node.SignedValues()
		if hadValues || len(values.Items) > 0 {
			p.addValueRequests(values)
			err := p.runner.sendTrust() // the runner needs it to verify the values
			if err == nil {
				err = p.runner.link.Send(values)
			}
			if err != nil {
				if errors.Is(err, link.ErrClosed) || !retry.Sleep(p.ctx, time.Second) {
					return
				}
				continue
			}
		}
		hadValues = len(values.Items) > 0
		select {
		case <-p.ctx.Done():
			return
		case <-p.runner.valuesChanged:
		}
	}
}

// addValueRequests adds the requests that clients have signed, if a handler needs them.
func (p *process) addValueRequests(m *link.Values) {
	if !p.runner.needsRequests.Load() {
		return
	}
	for _, v := range p.node.Values() {
		if request, isLost := p.node.ValueRequest(v.ID); isLost || len(m.Requests) == link.MaxValueRequests {
			m.LostRequests = append(m.LostRequests, v.ID)
		} else if request != nil {
			m.Requests = append(m.Requests, request)
		}
	}
}

// valueProblems returns a problem for each stored value that this host does not run. Other hosts show these problems,
// too, so they do not contain the text of the value.
func valueProblems(report *link.Report, node *secgossip.Node) (all []problem.Problem) {
	for _, record := range report.Values {
		name, reason := record.GetName(), record.GetReason()
		stored, _ := node.Value(name)
		switch host := verdict.OfValue(record, &secgossipv1.Value{Id: record.GetId(), Text: stored.Text}); host.State {
		case verdict.Failed, verdict.Retrying:
			all = append(all, problem.ValueFailed.New(name, reason))
		case verdict.Overtaken:
			all = append(all, problem.ValueOvertaken.New(name))
		case verdict.Refused:
			all = append(all, problem.ValueNotRun.New(name, reason))
		case verdict.Starting:
			all = append(all, problem.ValueStarting.New(name))
		case verdict.Running, verdict.Queued:
			all = append(all, problem.ValueRunning.New(name))
		case verdict.Replaced:
			all = append(all, problem.ValueReplaced.New(name))
		case verdict.Spoiled:
			if host.Text != "" && !hasFailureWarning(report, name) {
				declared := problem.ValueSpoiled
				if slices.Contains(report.FailedValues, name) {
					declared = problem.ValueBroken
				}
				all = append(all, declared.New(name, host.Reason))
			}
		}
	}
	return all
}

// hasUsableValue reports whether a name has a stored value that this host may suggest as a rollback.
func hasUsableValue(report *link.Report, node *secgossip.Node, name string) bool {
	_, isStored := node.Value(name)
	return isStored && !slices.Contains(report.FailedValues, name)
}

// hasFailureWarning reports whether handlerProblems warns of a failed event with the name of a value. That warning
// omits interrupted runs, and ends after a day.
func hasFailureWarning(report *link.Report, name string) bool {
	isWarning := func(f link.Failure) bool { return f.Event == "user:"+name && f.Reason != "" && !f.IsOutdated }
	return slices.ContainsFunc(report.Handlers, func(h link.Handler) bool {
		return h.Problem == nil && slices.Contains(h.Record.GetFilters(), "set:"+name) &&
			slices.ContainsFunc(h.Failures, isWarning)
	})
}
