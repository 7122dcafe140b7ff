package netprocess

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// handleRevocations records new revocations in the audit log, and sends them to the runner.
func (p *process) handleRevocations(revocations []secgossip.Revocation) {
	for _, revocation := range revocations {
		kind := pki.KindNode
		if revocation.Client {
			kind = pki.KindClient
		}
		detail := fmt.Sprintf("%s %s: %s", revocation.Verb, kind, revocation.Reason)
		p.audits.addRecord(audit.Record{
			Action: "revocation", Actor: revocation.Keeper, Name: revocation.Name, Detail: detail,
		})
	}
	p.observer.hub.RecordClientEvictions(time.Now(), revocations)
	p.runInBackground(p.applyTrustChange)
}

// handleNewTrustList records a new trust list in the audit log, and sends it to the runner.
func (p *process) handleNewTrustList() {
	trust := p.identity.Trust
	list := trust.CombinedTrustList()
	detail := fmt.Sprintf("nodes that stay: %d, keys that ended: %d", len(list.Nodes), len(list.Ended))
	for _, id := range trust.TrustListIDs() {
		name := fmt.Sprintf("%x", id)
		p.audits.addRecord(audit.Record{Action: "trust-list", Actor: "root", Name: name, Detail: detail})
	}
	p.runInBackground(p.applyTrustChange)
}

// applyTrustChange sends new revocations and trust lists to the runner, so that queued events of revoked clients
// do not run. It then wakes the renewer, because the issuer of this node's certificate may be revoked.
func (p *process) applyTrustChange() {
	if err := p.runner.sendTrust(); err != nil && p.ctx.Err() == nil {
		p.logger.Warn("cannot send revocations to the runner", "error", err)
	}
	pace.WakeLoop(p.renewNow)
}
