package homedir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/secgossip/secgossip/internal/identity/authority"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// A backup may be years old. A keeper's node certificate expires after 90 days, and the certificate of its
// issuing key after a year. The root key in the backup renews the issuing key, which then renews the node and
// the client. All keep their keys and their NotBefore time, so revocations and trust lists that the backup
// lacks still apply.

// renewRestored renews the overdue certificates of a restored keeper. It skips identities that a revocation
// or a trust list has invalidated.
func (h Home) renewRestored(restored *RestoreResult, passphrase []byte, now time.Time) error {
	files, err := h.readFiles()
	if err != nil {
		return err
	}
	trust, err := h.loadTrustWithRevocations(h.DefaultStateDir(), now)
	if err != nil {
		return err
	}
	raw, err := trust.ReadVerified(files.Credential)
	if err != nil {
		return h.explainIdentityError(fileNodeCred, err)
	}
	restored.Node = raw.Name
	if !h.HasIssuer() {
		return nil // an ordinary node is renewed by a keeper later
	}
	former, err := h.verifyPastCredential(files, earlierTime(raw.NotAfter, now))
	if err != nil {
		return err
	}
	by, err := h.openIssuer(trust)
	if err != nil {
		return err
	}
	defer destroyKey(by)
	if by, err = h.renewRestoredIssuer(restored, by, passphrase, now); err != nil {
		return err
	}
	issuer := by.Certificate(now)
	restored.HasExpiredIssuer = errors.Is(pki.CheckTime(issuer.NotBefore, issuer.NotAfter, now),
		pki.ErrExpired)
	if restored.HasExpiredIssuer {
		return nil
	}
	if _, err := trust.AddIssuer(issuer.Raw, now); err != nil {
		return h.explainIdentityError(fileIssuerCert, err)
	}
	if former.Term().Overdue(former.NotAfter, now) {
		if err := h.renewRestoredIdentity(restored, "node "+string(former.Name),
			by, authority.NodeRenewal{FormerCredential: former}, now); err != nil {
			return err
		}
	}
	return h.renewRestoredClient(restored, by, now)
}

// renewRestoredIdentity renews the node or the client of a restored home, and adds its name to restored. It skips a
// revoked or invalidated identity, and a client whose renewal fails.
func (h Home) renewRestoredIdentity(
	restored *RestoreResult, name string, by *pki.Authority, order authority.Order, now time.Time,
) error {
	issued, err := authority.Issue(by, order, now)
	_, isClient := order.(authority.ClientRenewal)
	switch {
	case errors.Is(err, pki.ErrRevoked), errors.Is(err, pki.ErrNotListed), err != nil && isClient:
		return nil // the rest of the backup is still useful, and a keeper can issue a new client
	case err != nil:
		return fmt.Errorf("cannot renew %s: %w", name, err)
	}
	restored.RenewedCertificates = append(restored.RenewedCertificates, name)
	chain := pki.EncodeCertificates(issued.Chain)
	if issued.Token == nil {
		return errors.Join(h.replaceFile(fileNodeCert, chain), h.replaceFile(fileNodeCred, issued.Credential))
	}
	token := []byte(rpcauth.TokenText(issued.Token) + "\n")
	return errors.Join(h.replaceFile(fileClientCert, chain),
		h.replaceFile(fileClientToken, token), h.issuedTokens().Add(issued.Token))
}

func earlierTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// verifyPastCredential returns the node's credential after verifying that it was valid at pastTime.
func (h Home) verifyPastCredential(files Files, pastTime time.Time) (*pki.Credential, error) {
	trust, err := h.parseBundle(files.Bundle)
	if err != nil {
		return nil, err
	}
	certs, err := pki.ParseCertificates(files.Certificate)
	if err != nil {
		return nil, h.damagedFileError(fileNodeCert, err)
	}
	for _, issuer := range certs[1:] {
		if _, err := trust.AddIssuer(issuer.Raw, pastTime); err != nil {
			return nil, h.explainIdentityError(fileNodeCert, err)
		}
	}
	former, err := trust.VerifyFormer(files.Credential, pastTime)
	if err != nil {
		return nil, h.explainIdentityError(fileNodeCred, err)
	}
	return former, nil
}

// renewRestoredIssuer renews the certificates of the issuing key if they are overdue and the root key can sign them. It
// returns the authority for the same key with the current certificates.
func (h Home) renewRestoredIssuer(
	restored *RestoreResult, by *pki.Authority, passphrase []byte, now time.Time,
) (*pki.Authority, error) {
	if issuer := by.Certificate(now); !pki.TermOf(issuer).Overdue(issuer.NotAfter, now) || !h.HasRoot() {
		return by, nil
	}
	years, err := h.signIssuerCertificates(by, func() ([]byte, error) { return bytes.Clone(passphrase), nil }, now)
	switch {
	case errors.Is(err, pki.ErrRootReplaced), errors.Is(err, pki.ErrNotListed):
		return by, nil // the backup is still restored
	case err != nil:
		return nil, fmt.Errorf("cannot renew the issuing key: %w", err)
	}
	if err := h.replaceFile(fileIssuerCert, years); err != nil {
		return nil, err
	}
	restored.RenewedCertificates = append(restored.RenewedCertificates, "its issuing CA")
	return h.loadAuthority(by.Trust(), by.Signer().(*keyring.SigningKey))
}

// openIssuer is like LoadIssuer for a restored home. It uses the unlock secret from the backup, if there is one.
func (h Home) openIssuer(trust *pki.Trust) (*pki.Authority, error) {
	if !homeFileExists(h.filePath(fileRestoredUnlock)) {
		return h.LoadIssuer(Unlock{}, trust)
	}
	// Accepts a passphrase or an age identity.
	locker, err := keyring.OpenCredentialLocker(h.filePath(fileRestoredUnlock))
	if err != nil {
		return nil, h.explainFileError(fileRestoredUnlock, err)
	}
	defer locker.Destroy()
	key, err := keyring.LoadSigningKey(h.filePath(fileIssuerKey), locker)
	if err != nil {
		return nil, h.explainFileError(fileIssuerKey, err)
	}
	return h.loadAuthority(trust, key)
}

// renewRestoredClient renews the certificate and token of this home's client if they are overdue.
func (h Home) renewRestoredClient(restored *RestoreResult, by *pki.Authority, now time.Time) error {
	text, err := os.ReadFile(h.filePath(fileClientCert))
	if err != nil {
		return nil // the home has no client
	}
	certs, err := pki.ParseCertificates(text)
	if err != nil {
		return h.damagedFileError(fileClientCert, err)
	}
	if !pki.TermOf(certs[0]).Overdue(certs[0].NotAfter, now) {
		return nil
	}
	token, _, err := h.readToken()
	if err != nil {
		return err
	}
	// Verify with a separate pki.Trust, so that the client's possibly expired issuer is not added to the
	// signer's trust.
	past, err := h.loadTrust()
	if err != nil {
		return err
	}
	order, err := authority.VerifyClient(past, certs, token, earlierTime(certs[0].NotAfter, now))
	if err != nil {
		return h.explainIdentityError(fileClientCert, err)
	}
	return h.renewRestoredIdentity(restored, "client "+string(order.Token.Subject), by, order, now)
}

// replaceFile overwrites a file in a draft (a home under construction) and keeps its mode. It is not atomic.
func (h Home) replaceFile(name string, content []byte) error {
	info, err := os.Stat(h.filePath(name))
	if err != nil {
		return err
	}
	if err := os.Remove(h.filePath(name)); err != nil {
		return err
	}
	return h.writeFile(name, content, info.Mode().Perm())
}
