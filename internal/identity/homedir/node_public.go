package homedir

import (
	"crypto/ed25519"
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
func (nd NodeDir) ReadFiles(dir StateDir) (Files, error) {
	files, err := nd.readFiles()
	if err == nil && dir != "" && dir != nd.home.DefaultStateDir() {
		files.Bundle = mergeStateBundle(files.Bundle, dir)
		files = nd.preferRenewed(dir, files)
	}
	return files, err
}

// readFilesAndTrust is like ReadFiles, and also parses the bundle.
func (nd NodeDir) readFilesAndTrust(dir StateDir) (Files, *pki.Trust, error) {
	files, err := nd.ReadFiles(dir)
	if err != nil {
		return Files{}, nil, err
	}
	trust, err := nd.home.parseBundle(files.Bundle)
	return files, trust, err
}

func (nd NodeDir) readFiles() (Files, error) {
	var f Files
	var err error
	if f.Bundle, err = nd.home.readBundle(); err != nil {
		return Files{}, err
	}
	if f.Certificate, err = nd.readNodeFile(fileNodeCert); err != nil {
		return Files{}, err
	}
	f.Credential, err = nd.readNodeFile(fileNodeCred)
	return f, err
}

// maxIdentityFile limits the size of a certificate chain or credential file in bytes. Real files have less
// than 3 KiB.
const maxIdentityFile = 16 << 10

// readNodeFile reads a public identity file in node/. The file must belong to root or the current user, and
// must not be writable by other users. Otherwise the agent's unprivileged user, which may create files in
// node/, could change the identity of this host.
func (nd NodeDir) readNodeFile(name string) ([]byte, error) {
	path := nd.home.filePath(name)
	// Check the type first, because opening a named pipe would block.
	info, err := os.Lstat(path)
	if err == nil && !info.Mode().IsRegular() {
		if info, err = os.Stat(path); err == nil && !info.Mode().IsRegular() {
			err = errors.New("it is not a regular file")
		}
	}
	if err != nil {
		return nil, nd.home.explainFileError(name, err)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, nd.home.explainFileError(name, err)
	}
	defer file.Close()
	if info, err = file.Stat(); err == nil {
		err = checkTrusted(path, info, os.Geteuid())
	}
	if err != nil {
		return nil, nd.home.explainFileError(name, err)
	}
	content, err := io.ReadAll(io.LimitReader(file, maxIdentityFile+1))
	if err == nil && len(content) > maxIdentityFile {
		err = fmt.Errorf("%q: %w: the limit is %d bytes", path, keyring.ErrTooLarge, maxIdentityFile)
	}
	if err != nil {
		return nil, nd.home.explainFileError(name, err)
	}
	return content, nil
}

// PublicIdentity holds the information about a home's node that is available without a private key.
type PublicIdentity struct {
	Trust *pki.Trust
	Name  pki.Name // node name
}

// LoadPublic reads and verifies the public identity files of this home's node.
func (nd NodeDir) LoadPublic(dir StateDir, now time.Time) (*PublicIdentity, error) {
	files, trust, err := nd.readFilesAndTrust(dir)
	if err != nil {
		return nil, err
	}
	_, credential, err := nd.checkNode(files, trust, now)
	if err != nil {
		return nil, err
	}
	nd.addNodeTrustLists(trust)
	return &PublicIdentity{Trust: trust, Name: credential.Name}, nil
}

// Signer holds the name, public signing key and cluster of a home's node.
type Signer struct {
	Name    string
	Key     ed25519.PublicKey
	Cluster pki.ClusterID
}

// Signer returns the name and public key in the certificate of this home's node. It does not verify the
// certificate, so it also works after expiry.
func (nd NodeDir) Signer(dir StateDir) (Signer, error) {
	files, trust, err := nd.readFilesAndTrust(dir)
	if err != nil {
		return Signer{}, err
	}
	certs, err := pki.ParseCertificates(files.Certificate)
	if err != nil {
		return Signer{}, nd.home.damagedFileError(fileNodeCert, err)
	}
	key, ok := certs[0].PublicKey.(ed25519.PublicKey)
	if !ok {
		return Signer{}, nd.home.damagedFileError(fileNodeCert, pki.ErrProfile)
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
	_, credential, err := h.Node().checkNode(files, trust, now)
	if err != nil {
		return nil, err
	}
	if credential.Name != p.Name {
		return nil, h.explainIdentityError(fileNodeCred,
			fmt.Errorf("%w: the file is for host %q, but this host is %q", pki.ErrMismatch, credential.Name, p.Name))
	}
	return func() error { return h.Node().replaceTrust(p.Trust, files.Bundle, trust.Issuers(), now) }, nil
}

// replaceTrust replaces the roots of trust with those of bundle, and adds issuers that were verified against bundle.
func (nd NodeDir) replaceTrust(trust *pki.Trust, bundle []byte, issuers [][]byte, now time.Time) error {
	if err := trust.Replace(bundle); err != nil {
		return nd.home.explainIdentityError(fileBundle, err)
	}
	for _, issuer := range issuers {
		// If there are too many issuers, a credential or token fails to verify later, and that error is reported.
		_, _ = trust.AddIssuer(issuer, now)
	}
	return nil
}
