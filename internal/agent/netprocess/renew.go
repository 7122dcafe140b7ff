package netprocess

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/agent/discover"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/renewal"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// newRenewer returns the renewer of this node's certificate. ask sends a request to a keeper.
func (a *agent) newRenewer(ask func(ctx context.Context, request []byte) ([]byte, error)) *renewal.Renewer {
	return &renewal.Renewer{
		Trust: a.identity.Trust, SigningKey: a.identity.Identity.Signing, CurrentCredential: func() []byte { return a.credential.Load().Raw },
		Ask: ask, Use: a.applyRenewal, Wake: a.renewNow, Logger: a.logger,
	}
}

// applyRenewal stores a renewed certificate and starts using it. The certificate is used even if it cannot be
// written to disk, because the old certificate would expire.
func (a *agent) applyRenewal(ctx context.Context, certificate, credential []byte) error {
	a.identityStore.mu.Lock()
	defer a.identityStore.mu.Unlock()
	renewed, err := a.identity.VerifyRenewal(certificate, credential, time.Now())
	if err != nil {
		return err
	}
	if _, err := callIssuer(ctx, a.runner, &link.StoreIdentity{Certificate: certificate, Credential: credential}); err != nil {
		a.logger.Error("the renewed certificate is in use, but not on disk: the agent retries", "error", err)
		a.identityStore.hasUnsavedRenewal = true
	}
	if err := renewed.Use(); err != nil {
		return err
	}
	a.credential.Store(renewed)
	if a.node == nil {
		return nil // the node will start with the new credential
	}
	return a.node.Renew(renewed.Raw)
}

// mayHaveIssuer reports whether this node's credential has the keeper role. Only a keeper's runner can have
// an issuing key.
func (a *agent) mayHaveIssuer() bool { return a.credential.Load().Credential.HasRole(pki.RoleKeeper) }

// renewAtIssuer forwards a renewal request to the runner, which holds the issuing key. It checks the keeper
// role on each call, because a reload can make this host a keeper.
func (a *agent) renewAtIssuer(request []byte) ([]byte, error) {
	if !a.mayHaveIssuer() {
		return nil, secgossip.ErrNotKeeper
	}
	return callIssuer(a.ctx, a.runner, &link.Renew{Raw: request})
}

// awaitRenewalIfExpired waits until a keeper renews this node's certificate, if the certificate expired while
// the host was off. Members would reject the expired certificate.
func (a *agent) awaitRenewalIfExpired(ctx context.Context) error {
	if !a.hasExpired() {
		return nil
	}
	a.dispatcher.setWaitReason("the agent is not running yet: its certificate has expired, and it waits for a keeper to renew it")
	a.runner.reportWait(&link.WaitNotice{Setting: link.WaitForCertificate})
	if !a.newRenewer(a.requestRenewalAfterExpiry).RenewWithRetries(ctx) {
		return link.ErrStartCanceled
	}
	a.dispatcher.setWaitReason("")
	return nil
}

// hasExpired reports whether the certificate of the node has expired.
func (a *agent) hasExpired() bool {
	own := a.credential.Load().Credential
	return errors.Is(pki.CheckTime(own.NotBefore, own.NotAfter, time.Now()), pki.ErrExpired)
}

// requestRenewal sends the request of a running node to a keeper. A node that was cut off for weeks may have forgotten
// all members, so an expired node also tries the join addresses.
func (a *agent) requestRenewal(ctx context.Context, request []byte) ([]byte, error) {
	answer, err := a.node.AskKeeper(ctx, request)
	if err != nil && a.hasExpired() {
		return a.requestRenewalAfterExpiry(ctx, request)
	}
	return answer, err
}

// requestRenewalAfterExpiry sends a renewal request before the node runs. On a keeper it tries the local
// issuer first. Then it tries the stored member addresses and the configured join addresses.
func (a *agent) requestRenewalAfterExpiry(ctx context.Context, request []byte) ([]byte, error) {
	// ReadSavedState also loads the stored trust lists, which the issuer needs before it signs.
	known := secgossip.ReadSavedState(a.stateDir.State(), a.identity.Trust, time.Now()).Addresses()
	var own error
	if a.mayHaveIssuer() {
		answer, err := callIssuer(ctx, a.runner, &link.Renew{Raw: request})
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

// clientRenewalInterval is how often the agent checks whether the client certificate in its home is due for
// renewal.
const clientRenewalInterval = time.Minute

// renewClientLoop renews the client certificate in the home through a keeper whenever it is due, until the agent
// stops.
func (a *agent) renewClientLoop() {
	for range pace.TickFromNow(a.ctx, clientRenewalInterval) {
		if err := a.renewClientNow(a.ctx); err != nil && a.ctx.Err() == nil {
			a.logger.Debug("cannot renew the client of this home yet", "error", err)
		}
	}
}

func (a *agent) renewClientNow(ctx context.Context) error {
	request, err := callIssuer(ctx, a.runner, new(link.RenewClient))
	if err != nil || len(request) == 0 {
		return err
	}
	answer, err := a.node.AskKeeper(ctx, request)
	if err != nil {
		return err
	}
	_, err = callIssuer(ctx, a.runner, &link.RenewClient{Answer: answer})
	return err
}
