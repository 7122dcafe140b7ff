package home

import (
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// Files holds the public identity files of a node: trusted roots, certificate and credential.
type Files struct {
	Bundle      []byte
	Certificate []byte // PEM chain, including the issuer certificate
	Credential  []byte
}

// ReadFiles reads the public identity files without verifying them. It prefers newer versions in the state
// directory dir, as an agent does.
func (h Home) ReadFiles(dir StateDir) (Files, error) {
	files, err := h.readFiles()
	if err == nil && dir != "" && dir != h.DefaultStateDir() {
		files.Bundle = mergeStateBundle(files.Bundle, dir)
		files = h.preferRenewed(dir, files)
	}
	return files, err
}

func (h Home) readFiles() (Files, error) {
	var f Files
	var err error
	if f.Bundle, err = h.readBundle(); err != nil {
		return Files{}, err
	}
	if f.Certificate, err = h.readNodeFile(fileNodeCert); err != nil {
		return Files{}, err
	}
	f.Credential, err = h.readNodeFile(fileNodeCred)
	return f, err
}

// maxIdentityFile limits the size of a certificate chain or credential file in bytes. Real files have less
// than 3 KiB.
const maxIdentityFile = 16 << 10

// readNodeFile reads a public identity file in node/. The file must belong to root or the current user, and
// must not be writable by other users. Otherwise the agent's unprivileged user, which may create files in
// node/, could change the identity of this host.
func (h Home) readNodeFile(name string) ([]byte, error) {
	path := h.filePath(name)
	// Check the type first, because opening a named pipe would block.
	info, err := os.Lstat(path)
	if err == nil && !info.Mode().IsRegular() {
		if info, err = os.Stat(path); err == nil && !info.Mode().IsRegular() {
			err = errors.New("it is not a regular file")
		}
	}
	if err != nil {
		return nil, h.explainFileError(name, err)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, h.explainFileError(name, err)
	}
	defer file.Close()
	if info, err = file.Stat(); err == nil {
		err = checkTrusted(path, info, os.Geteuid())
	}
	if err != nil {
		return nil, h.explainFileError(name, err)
	}
	content, err := io.ReadAll(io.LimitReader(file, maxIdentityFile+1))
	if err == nil && len(content) > maxIdentityFile {
		err = fmt.Errorf("%q: %w: %d bytes are allowed", path, keyring.ErrTooLarge, maxIdentityFile)
	}
	if err != nil {
		return nil, h.explainFileError(name, err)
	}
	return content, nil
}

// PublicIdentity holds the information about a home's node that is available without a private key.
type PublicIdentity struct {
	Trust *pki.Trust
	Name  pki.Name // node name
}

// LoadPublic reads and verifies the public identity files of this home's node.
func (h Home) LoadPublic(dir StateDir, now time.Time) (*PublicIdentity, error) {
	files, err := h.ReadFiles(dir)
	if err != nil {
		return nil, err
	}
	trust, err := h.parseBundle(files.Bundle)
	if err != nil {
		return nil, err
	}
	name, err := h.checkPublic(files, trust, now)
	if err != nil {
		return nil, err
	}
	return &PublicIdentity{Trust: trust, Name: name}, nil
}

// Signer holds the name, public signing key and cluster of a home's node.
type Signer struct {
	Name    string
	Key     ed25519.PublicKey
	Cluster pki.ClusterID
}

// Signer returns the name and public key in the certificate of this home's node. It does not verify the
// certificate, so it also works after expiry.
func (h Home) Signer(dir StateDir) (Signer, error) {
	files, err := h.ReadFiles(dir)
	if err != nil {
		return Signer{}, err
	}
	trust, err := h.parseBundle(files.Bundle)
	if err != nil {
		return Signer{}, err
	}
	certs, err := pki.ParseCertificates(files.Certificate)
	if err != nil {
		return Signer{}, h.damagedFileError(fileNodeCert, err)
	}
	key, ok := certs[0].PublicKey.(ed25519.PublicKey)
	if !ok {
		return Signer{}, h.damagedFileError(fileNodeCert, pki.ErrProfile)
	}
	return Signer{certs[0].Subject.CommonName, key, trust.Cluster()}, nil
}

// Reread verifies newly read files, which must belong to the same cluster and node. Nothing changes until the
// returned function use is called.
func (p *PublicIdentity) Reread(h Home, files Files, now time.Time) (use func() error, err error) {
	trust, err := h.parseBundle(files.Bundle)
	if err != nil {
		return nil, err
	}
	name, err := h.checkPublic(files, trust, now)
	if err != nil {
		return nil, err
	}
	if name != p.Name {
		return nil, h.explainIdentityError(fileNodeCred, fmt.Errorf("%w: of node %q, and this is %q", pki.ErrMismatch, name, p.Name))
	}
	return func() error {
		if err := p.Trust.Replace(files.Bundle); err != nil {
			return h.explainIdentityError(fileBundle, err)
		}
		for _, issuer := range trust.Issuers() {
			// The issuers were verified against the same roots. If there are too many issuers, the token of
			// an event fails to verify later, and that error is reported.
			_, _ = p.Trust.AddIssuer(issuer, now)
		}
		return nil
	}, nil
}

// checkPublic verifies the certificate and credential, and returns the node name. It adds the issuer from the
// certificate chain to trust.
func (h Home) checkPublic(files Files, trust *pki.Trust, now time.Time) (pki.Name, error) {
	certs, err := pki.ParseCertificates(files.Certificate)
	if err != nil {
		return "", h.damagedFileError(fileNodeCert, err)
	}
	own := new(tls.Certificate)
	for _, cert := range certs {
		own.Certificate = append(own.Certificate, cert.Raw)
	}
	credential, err := h.checkNode(trust, own, files.Credential, now)
	if err != nil {
		return "", err
	}
	return credential.Name, nil
}
