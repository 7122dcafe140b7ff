package netprocess

import (
	"encoding/hex"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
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
	pace.WakeLoop(p.valuesChanged)
}

// forwardValues sends the values to the runner after each change, until the agent stops.
func (p *process) forwardValues() {
	for hadValues := false; ; {
		// Read IsCurrent before the values, so that outdated values are never marked as current.
		values := &link.Values{IsCurrent: p.node.HasCurrentValues()}
		if values.Items = p.node.SignedValues(); hadValues || len(values.Items) > 0 {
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
		case <-p.valuesChanged:
		}
	}
}

// valueProblems returns a problem for each value that a handler of this host has not completed. Other hosts show these
// problems, too, so they do not contain the text of the value.
func valueProblems(report *link.Report) (all []problem.Problem) {
	for _, record := range report.Values {
		switch name, state := record.GetName(), record.GetState(); {
		case state == reconcile.StateFailed:
			all = append(all, problem.ValueFailed.New(name, record.GetReason()))
		case state == reconcile.StateNotRun && record.GetOvertaken():
			all = append(all, problem.ValueOvertaken.New(name))
		case state == reconcile.StateNotRun:
			all = append(all, problem.ValueNotRun.New(name, record.GetReason()))
		case state == reconcile.StateStarting:
			all = append(all, problem.ValueStarting.New(name))
		case state == reconcile.StateRunning:
			all = append(all, problem.ValueRunning.New(name))
		}
	}
	return all
}
