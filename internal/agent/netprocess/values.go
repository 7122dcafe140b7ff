package netprocess

import (
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/secgossip"
)

// auditValueChanges records in the audit log that clients have set or unset these values, and wakes forwardValues.
func (a *agent) auditValueChanges(news []secgossip.Value) {
	for _, v := range news {
		record := audit.Record{
			Action: "set", Actor: v.Principal, Token: hex.EncodeToString(v.TokenID[:]), Name: v.Name,
			Detail: hex.EncodeToString(v.ID[:]) + " through " + v.Keeper,
		}
		if len(v.Text) == 0 {
			record.Action = "unset"
		}
		a.audits.addRecord(record)
	}
	pace.WakeLoop(a.valuesChanged)
}

// forwardValues sends the values to the runner after each change, until the agent stops.
func (a *agent) forwardValues() {
	for hadValues := false; ; {
		// IsCurrent is read first, so that it never describes values that were read before the comparison.
		values := &link.Values{IsCurrent: a.node.HasCurrentValues()}
		if values.Items = a.node.SignedValues(); hadValues || len(values.Items) > 0 {
			err := a.runner.sendTrust() // the runner needs it to verify the values
			if err == nil {
				err = a.runner.link.Send(values)
			}
			if err != nil {
				if errors.Is(err, link.ErrClosed) || !retry.Sleep(a.ctx, time.Second) {
					return
				}
				continue
			}
		}
		hadValues = len(values.Items) > 0
		select {
		case <-a.ctx.Done():
			return
		case <-a.valuesChanged:
		}
	}
}

// valueProblems returns a problem for each value that a handler of this host has not completed. Other hosts show these
// problems, too, so they do not contain the text of the value.
func valueProblems(report *link.Report) (all []secgossip.Problem) {
	for _, record := range report.Values {
		name, reason := record.GetName(), record.GetReason()
		p := secgossip.Problem{Kind: secgossip.KindHandlers, Severity: secgossip.SeverityAdvice}
		switch record.GetState() {
		case reconcile.StateFailed:
			p.Severity, p.Cause = secgossip.SeverityCritical, "a handler for the value has failed or cannot run"
			p.Next = "`secgossip handlers runs` shows the output. The agent repeats the run by itself, and at once after `secgossip reload`"
		case reconcile.StateNotRun:
			p.Severity, p.Cause = secgossip.SeverityWarning, "a host runs a value only while its client and its keeper are valid"
			p.Next = "nothing is to do on this host: if the value is still right, let any client set it again"
			if record.GetOvertaken() {
				reason, p.Cause = "a later event has replaced it on this host", "new hosts still get the value"
				p.Next = fmt.Sprintf("`secgossip get %s` shows both texts; set the right text again", name)
			}
		case reconcile.StateStarting:
			reason = "the agent has started, and first compares its values with other hosts"
			p.Next = "wait: this takes at most 2 minutes"
		case reconcile.StateRunning:
			reason = "a handler is running or waits for its turn"
			p.Next = fmt.Sprintf("wait: `secgossip get %s` shows the progress", name)
		default:
			continue
		}
		p.What = fmt.Sprintf("value %s is not completed: %s", name, reason)
		all = append(all, p)
	}
	return all
}
