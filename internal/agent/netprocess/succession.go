package netprocess

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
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
func (p *process) storeIdentityLoop() {
	for range pace.TickFromNow(p.ctx, storeInterval) {
		p.storeIdentity(p.ctx)
	}
}

// storeIdentity writes this node's certificate and the trust bundle, if the files on disk are outdated. It
// returns the current certificate chain and, if writing failed, the error text. The chain is nil unless there
// is a root key replacement or an unsaved renewal.
func (p *process) storeIdentity(ctx context.Context) (chain [][]byte, reason string) {
	p.identityStore.mu.Lock()
	defer p.identityStore.mu.Unlock()
	trust, issued := p.identity.Trust, p.credential.Load()
	own, err := p.identity.Identity.Certificate()
	if err != nil || !trust.IsRootChanging() && !trust.IsRootReplaced() && !p.identityStore.hasUnsavedRenewal {
		return nil, ""
	}
	chain = trust.Rechained(own.Certificate)
	bundle, certificate := trust.Bundle(), pki.EncodeCertificates(chain)
	state := sha256.Sum256(slices.Concat(bundle, certificate, issued.Raw))
	if state == p.identityStore.digest && !p.identityStore.hasUnsavedRenewal {
		return chain, ""
	}
	fresh, err := p.identity.VerifyRenewal(certificate, issued.Raw, time.Now())
	if err == nil {
		_, err = callIssuer(ctx, p.runner,
			&link.StoreIdentity{Certificate: certificate, Credential: issued.Raw, Bundle: bundle})
	}
	if err == nil {
		err = fresh.Use()
	}
	if err != nil {
		// Do not report the first failure. The issuer certificate that the new root key has signed may not
		// have arrived yet.
		p.identityStore.failures++
		if p.identityStore.failures > 1 && ctx.Err() == nil {
			found := problem.CertificateUnwritable.New(err, disk.SuggestWriteFix(err))
			if trust.IsRootReplaced() && p.mayHaveIssuer() && isForeignTo(bundle, certificate) {
				found = problem.RootMissed.New(p.identity.Identity.Name)
			}
			p.problems.Set("identity", found)
			if p.identityStore.reminder.IsDue(err, time.Now()) {
				p.logger.Error("cannot store this host's certificate; will retry", "error", err)
			}
		}
		return chain, err.Error()
	}
	p.problems.Clear("identity")
	p.identityStore.reminder.IsDue(nil, time.Now())
	p.credential.Store(fresh)
	if p.identityStore.hasUnsavedRenewal {
		p.logger.Info("renewed certificate saved")
	}
	p.identityStore.digest, p.identityStore.failures, p.identityStore.hasUnsavedRenewal = state, 0, false
	if !bytes.Equal(bundle, p.identityStore.bundle) {
		p.identityStore.bundle = bundle
		message := "the new root key has replaced the old one"
		if trust.IsRootChanging() {
			message = "root key rotation in progress; this host trusts both keys"
		}
		p.logger.Info(message)
	}
	return chain, ""
}

// issuingKeyID returns the id of this keeper's issuing key, or zeros on other nodes.
func (p *process) issuingKeyID() (id [16]byte) {
	if p.identity.Issuer != id || !p.mayHaveIssuer() {
		return p.identity.Issuer
	}
	// A reload has turned this node into a keeper, and the new issuing key has signed its certificate.
	if own, err := p.identity.Identity.Certificate(); err == nil {
		copy(id[:], own.Leaf.AuthorityKeyId)
	}
	return id
}

// answerRootQuery returns the progress of this node in the replacement of the root key.
func (p *process) answerRootQuery([]byte) ([]byte, error) {
	chain, reason := p.storeIdentity(p.ctx)
	trust := p.identity.Trust
	id, _ := trust.NewestRoot()
	s := succession.State{Root: id, Issuer: p.issuingKeyID(), Problem: reason}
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

// isForeignTo reports whether no root in a bundle has signed a certificate chain.
func isForeignTo(bundle, certificate []byte) bool {
	trust, err := pki.ParseBundle(bundle)
	chain, _ := pki.ParseCertificates(certificate) // this process has encoded it
	if err == nil {
		_, err = trust.VerifyChain(chain, time.Now(), pki.KindNode)
	}
	return errors.Is(err, pki.ErrForeign) || errors.Is(err, pki.ErrRootReplaced)
}
