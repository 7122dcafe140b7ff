package netprocess

import (
	"encoding/hex"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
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
