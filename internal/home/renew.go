package home

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/pki"
)

// An agent has its certificate and credential renewed, and keeps them in node/ of its state
// directory: in the home itself, or beside a home that may be read-only.

// KeepRenewed puts a renewed certificate and credential in the place of those in use. They
// must be valid, and of this home's node and keys. What the bundle says beyond that of the home
// is kept too.
func (h Home) KeepRenewed(dir StateDir, renewed Files, now time.Time) error {
	if err := os.MkdirAll(dir.statePath("node"), 0o700); err != nil {
		return err
	}
	return disk.Transact(string(dir), func() ([]disk.File, error) { return h.renewedFiles(dir, renewed, now) })
}

// renewedFiles checks what KeepRenewed is given, and returns the files that change.
func (h Home) renewedFiles(dir StateDir, renewed Files, now time.Time) ([]disk.File, error) {
	files, err := h.ReadFiles(dir)
	if err != nil {
		return nil, err
	}
	trust, err := h.parseBundle(files.Bundle)
	if err != nil {
		return nil, err
	}
	changed, err := h.extendBundle(trust, renewed.Bundle)
	if err != nil {
		return nil, err
	}
	if _, err := h.checkPublic(renewed, trust, now); err != nil {
		return nil, err
	}
	if err := checkSameNode(trust, files.Credential, renewed.Credential); err != nil {
		return nil, h.explainIdentityError(fileNodeCred, err)
	}
	return append(changed, disk.File{Name: fileNodeCert, Content: renewed.Certificate}, disk.File{Name: fileNodeCred, Content: renewed.Credential}), nil
}

// checkSameNode reports whether two credentials, which were verified, are of one node with one pair
// of keys.
func checkSameNode(trust *pki.Trust, one, other []byte) error {
	a, err := trust.ReadVerified(one)
	if err != nil {
		return err
	}
	b, err := trust.ReadVerified(other)
	if err != nil {
		return err
	}
	if a.Name != b.Name || !a.SigningKey.Equal(b.SigningKey) || a.AgreementKey != b.AgreementKey {
		return fmt.Errorf("%w: of another node or other keys", pki.ErrMismatch)
	}
	return nil
}

// preferRenewed returns the files with the certificate and credential in dir, if they are of the
// same node and keys and end later. Others are left there from a home that was here before.
func (h Home) preferRenewed(dir StateDir, files Files) Files {
	certificate, certErr := Home(dir).readNodeFile(fileNodeCert)
	credential, credErr := Home(dir).readNodeFile(fileNodeCred)
	trust, err := pki.ParseBundle(files.Bundle)
	if errors.Join(certErr, credErr, err) != nil || checkSameNode(trust, files.Credential, credential) != nil {
		return files
	}
	if certificateExpiry(certificate).Before(certificateExpiry(files.Certificate)) {
		return files
	}
	return Files{files.Bundle, certificate, credential}
}

// StartTime returns the time by which a start at now judges this home: now, or the end of the
// node's certificate if that has expired and can still be renewed. The agent has that done before
// it does anything else.
func (h Home) StartTime(dir StateDir, now time.Time) time.Time {
	files, err := h.ReadFiles(dir)
	if err != nil {
		return now
	}
	end := certificateExpiry(files.Certificate)
	if trust, err := pki.ParseBundle(files.Bundle); err == nil {
		// An earlier release, killed between two writes, has left a credential that ends before it.
		if own, err := trust.ReadVerified(files.Credential); err == nil && own.NotAfter.Before(end) {
			end = own.NotAfter
		}
	}
	if late := now.Sub(end); late > pki.Tolerance && late <= pki.ReturnTime {
		return end
	}
	return now
}

// certificateExpiry returns when the certificate in a PEM text ends; zero if there is none.
func certificateExpiry(text []byte) time.Time {
	certs, err := pki.ParseCertificates(text)
	if err != nil {
		return time.Time{}
	}
	return certs[0].NotAfter
}
