package network

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/renewal"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// renewer returns the renewer of this node's certificate. ask sends a request to a keeper.
func (a *agent) renewer(ask func(ctx context.Context, request []byte) ([]byte, error)) *renewal.Renewer {
	return &renewal.Renewer{
		Trust: a.identity.Trust, Signing: a.identity.Identity.Signing, Current: func() []byte { return a.credential.Load().Raw },
		Ask: ask, Use: a.useRenewed, Wake: a.renewNow, Logger: a.logger,
	}
}

// useRenewed uses what a keeper has issued. If the disk does not take it, it is used all the same:
// the former certificate would end.
func (a *agent) useRenewed(ctx context.Context, certificate, credential []byte) error {
	a.identityStore.mu.Lock()
	defer a.identityStore.mu.Unlock()
	renewed, err := a.identity.Renewed(certificate, credential, time.Now())
	if err != nil {
		return err
	}
	if err := a.runner.StoreIdentity(ctx, certificate, credential, nil); err != nil {
		a.logger.Error("the renewed certificate is in use, but not on disk: the agent retries", "error", err)
		a.identityStore.hasUnsavedRenewal = true
	}
	if err := renewed.Use(); err != nil {
		return err
	}
	a.credential.Store(renewed)
	if a.node == nil {
		return nil // it will start with it
	}
	return a.node.Renew(renewed.Raw)
}

// mayHaveIssuer reports whether this node may have an issuer.
func (a *agent) mayHaveIssuer() bool { return a.credential.Load().Credential.HasRole(pki.RoleKeeper) }

// renewAtIssuer passes a renewal request to the issuer of this host. A reload can make the host a keeper.
func (a *agent) renewAtIssuer(request []byte) ([]byte, error) {
	if !a.mayHaveIssuer() {
		return nil, secgossip.ErrNotKeeper
	}
	return a.runner.Renew(a.ctx, request)
}

// applyTrustList sends a new trust list to the runner, so that queued events of ended clients do not run. It also wakes
// the renewer, because the list may have ended the issuer of this node.
func (a *agent) applyTrustList() {
	a.runInBackground(func() {
		if err := a.runner.SendTrust(); err != nil && a.ctx.Err() == nil {
			a.logger.Warn("cannot send the trust list to the runner", "error", err)
		}
		select {
		case a.renewNow <- struct{}{}:
		default:
		}
	})
}

// awaitRenewalIfExpired waits until a keeper has renewed the certificate of this node, if that expired while
// the host was off: no member would let it in.
func (a *agent) awaitRenewalIfExpired(ctx context.Context) error {
	own := a.credential.Load().Credential
	if !errors.Is(pki.CheckTime(own.NotBefore, own.NotAfter, time.Now()), pki.ErrExpired) {
		return nil
	}
	a.dispatcher.setWaitReason("the agent is not running yet: its certificate has expired, and it waits for a keeper to renew it")
	a.runner.ReportWait(&link.WaitNotice{Setting: link.Certificate})
	if !a.renewer(a.requestRenewalAfterExpiry).Retry(ctx) {
		return link.ErrStartCanceled
	}
	a.dispatcher.setWaitReason("")
	return nil
}

// requestRenewalAfterExpiry sends a renewal request to the issuer of this host, if it is a keeper. Then it tries the stored addresses
// of members and the addresses in the settings.
func (a *agent) requestRenewalAfterExpiry(ctx context.Context, request []byte) ([]byte, error) {
	// ReadKnown also loads the stored trust lists, which the issuer needs before it signs.
	known := secgossip.ReadKnown(a.stateDir.State(), a.identity.Trust, time.Now()).Addresses()
	var own error
	if a.mayHaveIssuer() {
		answer, err := a.runner.Renew(ctx, request)
		if err == nil {
			return answer, nil
		}
		own = err
	}
	named, notFound := discover.Finder{Run: a.askProvider}.Find(ctx, append(slices.Clone(a.settings.Join), a.settings.RetryJoin...))
	config := secgossip.Config{Identity: a.identity.Identity, Trust: a.identity.Trust, Keyring: a.identity.Keyring}
	answer, err := secgossip.AskToReturn(ctx, config, append(known, named...), request)
	if err != nil {
		return nil, errors.Join(own, err, notFound)
	}
	return answer, nil
}

// clientRenewalInterval is how often the agent looks whether the client of its home must be renewed.
const clientRenewalInterval = time.Minute

// renewClient has that client renewed, until the agent stops.
func (a *agent) renewClient() {
	tick := time.NewTicker(clientRenewalInterval)
	defer tick.Stop()
	for {
		if err := a.renewClientNow(a.ctx); err != nil && a.ctx.Err() == nil {
			a.logger.Debug("the client of this home is not renewed yet", "error", err)
		}
		select {
		case <-tick.C:
		case <-a.ctx.Done():
			return
		}
	}
}

func (a *agent) renewClientNow(ctx context.Context) error {
	request, err := a.runner.ClientRenewal(ctx)
	if err != nil || len(request) == 0 {
		return err
	}
	answer, err := a.node.AskKeeper(ctx, request)
	if err != nil {
		return err
	}
	return a.runner.StoreClient(ctx, answer)
}
