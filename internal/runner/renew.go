package runner

import (
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/pki"
)

// Clients renew themselves when they are used. The one in the home of an agent, with which its
// commands call it, may not be used for months: then the agent has it renewed. Only the runner can
// read its key.

// clientCheckInterval is for how long that client is not looked at again when nothing is due. Its files take
// more processor time than all else that an idle runner does.
const clientCheckInterval = 10 * time.Minute

// homeClient is the client in the home of the agent.
type homeClient struct {
	home      home.Home
	trust     *pki.Trust
	logger    *slog.Logger
	nextCheck time.Time // when to look again whether it needs to be renewed
}

// requestClientRenewal returns the renewal request of the client if two thirds of its life are over, or if its keeper
// was revoked. If m contains the answer of a keeper, it stores the renewed client instead.
func (c *homeClient) requestClientRenewal(m *link.RenewClient) *link.IssuerReply {
	now := time.Now()
	if len(m.Answer) == 0 && now.Before(c.nextCheck) {
		return &link.IssuerReply{RequestID: m.RequestID}
	}
	c.nextCheck = now.Add(clientCheckInterval)
	own, err := c.home.LoadClient(now)
	if err != nil {
		return &link.IssuerReply{RequestID: m.RequestID} // there is none, or its next command says what is wrong
	}
	defer own.Key.Destroy()
	for _, list := range c.trust.TrustLists() {
		_, _ = own.Trust.AddTrustList(list) // the client may not have called an agent since the list was signed
	}
	due := home.ClientRenewAt(own, 1)
	if due.IsZero() || now.Before(due) && !home.ClientSignerRevoked(own, c.trust) {
		if due.After(now) && due.Before(c.nextCheck) {
			c.nextCheck = due
		}
		return &link.IssuerReply{RequestID: m.RequestID}
	}
	c.nextCheck = time.Time{} // until it is renewed
	files, err := home.OpenClientFiles(own)
	if err != nil {
		return &link.IssuerReply{RequestID: m.RequestID} // read-only, or a command is renewing it
	}
	defer files.Close()
	if len(m.Answer) == 0 {
		request, err := home.ClientRenewal(own, now)
		if err != nil {
			return refusedMessage(m.RequestID, err)
		}
		return &link.IssuerReply{RequestID: m.RequestID, Answer: request}
	}
	renewed, err := home.RenewedClient(own, m.Answer, now)
	if err == nil {
		err = files.Write(renewed)
	}
	if err != nil {
		return refusedMessage(m.RequestID, err)
	}
	c.logger.Info("the client of this home was renewed", "subject", string(own.Name), "until", renewed.Certificate.Leaf.NotAfter)
	return &link.IssuerReply{RequestID: m.RequestID}
}

// storeIdentity writes the renewed identity of this node to the home. It must be of the same node and
// keys: the network process cannot choose who this host is.
func (r *Runner) storeIdentity(m *link.StoreIdentity) *link.IssuerReply {
	err := r.home.KeepRenewed(r.stateDir, home.Files{Certificate: m.Certificate, Credential: m.Credential, Bundle: m.Bundle}, time.Now())
	if err == nil && len(m.Bundle) > 0 {
		err = r.public.Trust.Extend(m.Bundle) // what the home takes, this process believes
	}
	if err != nil {
		return refusedMessage(m.RequestID, err)
	}
	return &link.IssuerReply{RequestID: m.RequestID}
}
