package netprocess

import (
	"fmt"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// handleRevocations records new revocations in the audit log, and sends them to the runner.
func (a *agent) handleRevocations(news []secgossip.Revocation) {
	for _, one := range news {
		kind := pki.KindNode
		if one.Client {
			kind = pki.KindClient
		}
		detail := fmt.Sprintf("%s %s: %s", one.Verb, kind, one.Reason)
		a.audits.addRecord(audit.Record{Action: "revocation", Actor: one.Keeper, Name: one.Name, Detail: detail})
	}
	a.runInBackground(a.forwardTrust)
}

// handleNewTrustList records a new trust list in the audit log, and sends it to the runner. It also wakes the renewer,
// because the list may have ended the issuer of this node.
func (a *agent) handleNewTrustList() {
	trust := a.identity.Trust
	list := trust.CombinedTrustList()
	detail := fmt.Sprintf("nodes that stay: %d, keys that ended: %d", len(list.Nodes), len(list.Ended))
	for _, id := range trust.TrustListIDs() {
		name := fmt.Sprintf("%x", id)
		a.audits.addRecord(audit.Record{Action: "trust-list", Actor: "root", Name: name, Detail: detail})
	}
	a.runInBackground(func() {
		a.forwardTrust()
		pace.WakeLoop(a.renewNow)
	})
}

// forwardTrust sends new revocations and trust lists to the runner, so that the queued events of their clients do
// not run.
func (a *agent) forwardTrust() {
	if err := a.runner.sendTrust(); err != nil && a.ctx.Err() == nil {
		a.logger.Warn("cannot send revocations to the runner", "error", err)
	}
}
