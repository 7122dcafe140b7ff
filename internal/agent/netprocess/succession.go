package netprocess

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/succession"
	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// When the cluster's root key is replaced, the agent receives the new certificates from other members. It
// reports that it is ready only after it has stored two things on disk. These are the bundle that leads to
// the new root CA, and its own chain with the issuer certificate that the new root key has signed.
//
// The same code retries writing a renewed certificate, for example after the disk was full.

// storedIdentity tracks whether this node's current certificate and trust bundle are on disk.
type storedIdentity struct {
	mu                sync.Mutex        // held while the certificate of this node changes
	digest            [sha256.Size]byte // hash of the bundle, certificate and credential that storeIdentity last wrote
	hasUnsavedRenewal bool              // the renewed certificate in use could not be written
	bundle            []byte            // trust bundle at startup or at the last logged change
	failures          int               // failed attempts since the last successful write
	reminder          retry.Reminder
}

// storeInterval is how often the agent checks whether its identity files need to be written.
const storeInterval = 10 * time.Second

// storeIdentityLoop calls storeIdentity every storeInterval until the agent stops.
func (a *agent) storeIdentityLoop() {
	for range pace.TickFromNow(a.ctx, storeInterval) {
		a.storeIdentity(a.ctx)
	}
}

// storeIdentity writes this node's certificate and the trust bundle, if the files on disk are outdated. It
// returns the current certificate chain and, if writing failed, the error text. The chain is nil unless there
// is a root key replacement or an unsaved renewal.
func (a *agent) storeIdentity(ctx context.Context) (chain [][]byte, reason string) {
	a.identityStore.mu.Lock()
	defer a.identityStore.mu.Unlock()
	trust, issued := a.identity.Trust, a.credential.Load()
	own, err := a.identity.Identity.Certificate()
	if err != nil || !trust.IsRootChanging() && !trust.IsRootReplaced() && !a.identityStore.hasUnsavedRenewal {
		return nil, ""
	}
	chain = trust.Rechained(own.Certificate)
	bundle, certificate := trust.Bundle(), pki.EncodeCertificates(chain)
	state := sha256.Sum256(slices.Concat(bundle, certificate, issued.Raw))
	if state == a.identityStore.digest && !a.identityStore.hasUnsavedRenewal {
		return chain, ""
	}
	fresh, err := a.identity.VerifyRenewal(certificate, issued.Raw, time.Now())
	if err == nil {
		_, err = callIssuer(ctx, a.runner, &link.StoreIdentity{Certificate: certificate, Credential: issued.Raw, Bundle: bundle})
	}
	if err == nil {
		err = fresh.Use()
	}
	if err != nil {
		// Do not report the first failure. The issuer certificate that the new root key has signed may not
		// have arrived yet.
		if a.identityStore.failures++; a.identityStore.failures > 1 && ctx.Err() == nil {
			a.problems.Set("identity", problem.CertificateUnwritable.New(err, disk.SuggestWriteFix(err)))
			if a.identityStore.reminder.IsDue(err, time.Now()) {
				a.logger.Error("cannot store the certificate of this node: the agent retries", "error", err)
			}
		}
		return chain, err.Error()
	}
	a.problems.Clear("identity")
	a.identityStore.reminder.IsDue(nil, time.Now())
	a.credential.Store(fresh)
	if a.identityStore.hasUnsavedRenewal {
		a.logger.Info("the renewed certificate is on disk now")
	}
	a.identityStore.digest, a.identityStore.failures, a.identityStore.hasUnsavedRenewal = state, 0, false
	if !bytes.Equal(bundle, a.identityStore.bundle) {
		a.identityStore.bundle = bundle
		message := "the new root of the cluster has replaced the old one"
		if trust.IsRootChanging() {
			message = "the root of the cluster is being replaced: this host trusts both"
		}
		a.logger.Info(message)
	}
	return chain, ""
}

// issuingKeyID returns the id of this keeper's issuing key, or zeros on other nodes.
func (a *agent) issuingKeyID() (id [16]byte) {
	if a.identity.Issuer != id || !a.mayHaveIssuer() {
		return a.identity.Issuer
	}
	// A reload has turned this node into a keeper, and the new issuing key has signed its certificate.
	if own, err := a.identity.Identity.Certificate(); err == nil {
		copy(id[:], own.Leaf.AuthorityKeyId)
	}
	return id
}

// answerRootQuery returns the progress of this node in the replacement of the root key.
func (a *agent) answerRootQuery([]byte) ([]byte, error) {
	chain, reason := a.storeIdentity(a.ctx)
	trust := a.identity.Trust
	id, _ := trust.NewestRoot()
	s := succession.State{Root: id, Issuer: a.issuingKeyID(), Problem: reason}
	if reason == "" && chain != nil {
		var certs []*x509.Certificate
		for _, raw := range chain {
			if cert, err := x509.ParseCertificate(raw); err == nil {
				certs = append(certs, cert)
			}
		}
		s.IsReady = trust.ReadyToReplace(certs, time.Now())
		s.IsReplaced = trust.IsRootReplaced() && !trust.IsRootChanging()
	}
	return s.Encode()
}
