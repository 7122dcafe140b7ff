package homedir

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// ClientRenewalTimeout limits how long a node waits for a keeper while it holds the lock on its client's files.
const ClientRenewalTimeout = 30 * time.Second

// ErrNotReplaceable is returned if a client's files are read-only, are locked by another process, or now
// belong to another client.
var ErrNotReplaceable = errors.New("cannot be replaced now")

// ClientFiles is a lock on a client's files, which prevents other processes from renewing them at the same time.
// A process must take the lock before it sends its request. If a keeper renews the same token twice, it concludes that
// the client discards its renewals. It then reports the previous expiry.
type ClientFiles struct {
	home Home
	lock *os.File
}

// LockClientFiles locks the client's files for a renewal. Errors wrap ErrNotReplaceable. The functions in
// this file are not methods, because the public package home exports Client.
func LockClientFiles(c *Client) (*ClientFiles, error) { return AwaitClientFiles(c, 0) }

// AwaitClientFiles is like LockClientFiles, but waits up to timeout while another process holds the lock.
func AwaitClientFiles(c *Client, timeout time.Duration) (*ClientFiles, error) {
	for _, name := range []string{fileClientToken, fileClientCert} {
		path := c.home.filePath(name)
		real, err := filepath.EvalSymlinks(path)
		if err == nil {
			err = errors.Join(checkCanReplace(path), checkCanReplace(real))
		}
		if err != nil {
			return nil, fmt.Errorf("%q %w: %w", c.home.filePath(name), ErrNotReplaceable, err)
		}
	}
	lock, err := awaitFolderLock(c.home.clientFolder(), timeout)
	if err != nil {
		return nil, fmt.Errorf("%q %w: %w", c.home.filePath(fileClientCert), ErrNotReplaceable, err)
	}
	if isIdentityReplaced(c) {
		lock.Close()
		return nil, fmt.Errorf("%q %w: another client has replaced it",
			c.home.filePath(fileClientCert), ErrNotReplaceable)
	}
	return &ClientFiles{c.home, lock}, nil
}

// isIdentityReplaced reports whether the certificate on disk has a different key than c. That happens if the
// host is enrolled again while a program still uses the old client.
func isIdentityReplaced(c *Client) bool {
	chain, err := os.ReadFile(c.home.filePath(fileClientCert))
	if err != nil {
		return false
	}
	certs, err := pki.ParseCertificates(chain)
	if err != nil {
		return false // the file is damaged, and a renewal repairs it
	}
	key, ok := certs[0].PublicKey.(ed25519.PublicKey)
	return !ok || !key.Equal(c.Key.Public())
}

// Close releases the lock.
func (f *ClientFiles) Close() { f.lock.Close() }

// Write atomically replaces the certificate and token files with those of c.
func (f *ClientFiles) Write(c *Client) error {
	return disk.Transact(f.home.clientFolder(), func() ([]disk.File, error) {
		return []disk.File{
			{Name: path.Base(fileClientToken), Content: []byte(c.Token + "\n")},
			{Name: path.Base(fileClientCert), Content: pki.EncodeCertificates(c.Certificate.Certificate)},
		}, nil
	})
}

// WriteWithBundle is like Write, but first stores the root certificates that c has learned. If the home's bundle still
// rejects the certificate of c, the client's files stay unchanged, so that the home opens.
func (f *ClientFiles) WriteWithBundle(c *Client) error {
	storeErr := StoreBundle(c) // harmless if the stored bundle is sufficient
	trust, err := f.home.loadTrust()
	if err != nil {
		return err
	}
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificate.Certificate...))
	if err != nil {
		return err
	}
	if _, err := trust.VerifyChain(chain, time.Now(), pki.KindClient); err != nil {
		return errors.Join(storeErr, err)
	}
	return f.Write(c)
}

// ClientRenewAt returns when to renew a client. chance is a random number from 0 to 1, which spreads the renewals.
// ClientRenewAt returns the zero time if the token is malformed or expires before the certificate. Such a short token
// was deliberately issued for a limited time.
func ClientRenewAt(c *Client, chance float64) time.Time {
	token, err := inspectToken(c.Token)
	if err != nil || token.NotAfter.Before(c.Certificate.Leaf.NotAfter) {
		return time.Time{}
	}
	return pki.TermOf(c.Certificate.Leaf).Until(token.NotAfter).RenewAt(chance)
}

// ClientSignerRevoked reports whether trust contains a revocation of the keeper that issued the client. The
// client should then be renewed immediately.
func ClientSignerRevoked(c *Client, trust *pki.Trust) bool {
	token, err := inspectToken(c.Token)
	return err == nil && token.SignerRevoked(trust)
}

// FindEvictedKeeper returns the keeper that has issued the token of c, if c has learned of that keeper's eviction.
func FindEvictedKeeper(c *Client) (keeper pki.Name, isEvicted bool) {
	token, err := inspectToken(c.Token)
	if err != nil {
		return "", false
	}
	return c.Trust.FindEvictedKeeper(token.Signer())
}

// SignClientRenewal returns the signed renewal request that a client sends to a keeper.
func SignClientRenewal(c *Client, now time.Time) ([]byte, error) {
	token, err := rpcauth.ParseTokenText(c.Token)
	if err != nil {
		return nil, err
	}
	request := enroll.Renewal{Certificate: c.Certificate.Certificate[0], Token: token, IssuedAt: now}
	if len(c.Certificate.Certificate) > 1 {
		request.Issuer = c.Certificate.Certificate[1]
	}
	return request.Sign(c.Key, c.Trust.Cluster())
}

// withRenewedIdentity returns a copy of c with a new certificate and token. Both must be unexpired, have the
// client's name and key, and be valid under the client's trust lists.
func withRenewedIdentity(c *Client, chain [][]byte, token []byte, now time.Time) (*Client, error) {
	certs, err := pki.ParseCertificates(pki.EncodeCertificates(chain))
	if err != nil {
		return nil, err
	}
	identity, err := c.Trust.VerifyChain(certs, now, pki.KindClient)
	if err != nil {
		return nil, err
	}
	if identity.Name != c.Name || !identity.Key.Equal(c.Key.Public()) {
		return nil, fmt.Errorf("%w: received a certificate for client %q", pki.ErrMismatch, identity.Name)
	}
	if inspected, err := rpcauth.InspectToken(token); err == nil {
		if err := inspected.CheckRevoked(c.Trust); err != nil {
			return nil, fmt.Errorf("a keeper returned an invalid token: %w", err)
		}
	}
	renewed := *c
	renewed.Certificate, renewed.Token = lockedCertificate(certs, c.Key), rpcauth.TokenText(token)
	return &renewed, renewed.CheckToken(now)
}

// RereadClient picks up a renewal by another process. If the files have the same name and key as c and do not expire
// earlier, it returns a copy of c with their content. Otherwise it returns c.
func RereadClient(c *Client, now time.Time) *Client {
	chain, err := os.ReadFile(c.home.filePath(fileClientCert))
	if err != nil || bytes.Equal(chain, pki.EncodeCertificates(c.Certificate.Certificate)) {
		return c
	}
	certs, err := pki.ParseCertificates(chain)
	if err != nil || certs[0].NotAfter.Before(c.Certificate.Leaf.NotAfter) {
		return c
	}
	token, _, err := c.home.Client().readToken()
	if err != nil {
		return c
	}
	reloaded, err := withRenewedIdentity(c, rawChain(certs), token, now)
	if err != nil {
		return c
	}
	// The replacement of a revoked signer may keep the expiry. The files are older if they still have that signer.
	if certs[0].NotAfter.Equal(c.Certificate.Leaf.NotAfter) && ClientSignerRevoked(reloaded, c.Trust) {
		return c
	}
	return reloaded
}
