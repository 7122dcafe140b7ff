package homedir

import (
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/pki"
)

// An agent stores its renewed certificate and credential in node/ of its state directory. That is the home
// itself, or a separate folder if the home may be read-only.

// StoreRenewal atomically stores a renewed certificate and credential in dir. They must be valid and have the
// name and keys of this home's node. New certificates in renewed.Bundle are stored too.
func (nd NodeDir) StoreRenewal(dir StateDir, renewed Files, now time.Time) error {
	if err := disk.MakeFolder(dir.statePath("node")); err != nil {
		return err
	}
	return disk.Transact(string(dir), func() ([]disk.File, error) { return nd.renewedFiles(dir, renewed, now) })
}

// renewedFiles verifies the input of StoreRenewal and returns the files to write.
func (nd NodeDir) renewedFiles(dir StateDir, renewed Files, now time.Time) ([]disk.File, error) {
	files, trust, err := nd.readFilesAndTrust(dir)
	if err != nil {
		return nil, err
	}
	changed, err := nd.home.extendBundle(trust, renewed.Bundle)
	if err != nil {
		return nil, err
	}
	if _, _, err := nd.checkNode(renewed, trust, now); err != nil {
		return nil, err
	}
	if err := checkSameNode(trust, files.Credential, renewed.Credential); err != nil {
		return nil, nd.home.explainIdentityError(fileNodeCred, err)
	}
	return append(changed, disk.File{Name: fileNodeCert, Content: renewed.Certificate},
		disk.File{Name: fileNodeCred, Content: renewed.Credential}), nil
}

// checkSameNode returns an error unless two credentials have the same name and keys. It does not
// verify their signatures.
func checkSameNode(trust *pki.Trust, encoded, other []byte) error {
	a, err := trust.ReadVerified(encoded)
	if err != nil {
		return err
	}
	b, err := trust.ReadVerified(other)
	if err != nil {
		return err
	}
	if a.Name != b.Name || !a.SigningKey.Equal(b.SigningKey) || a.AgreementKey != b.AgreementKey {
		return fmt.Errorf("%w: the credential is for a different host or different keys", pki.ErrMismatch)
	}
	return nil
}

// preferRenewed returns files with the certificate and credential from dir, if these have the same name and keys and do
// not expire earlier. Files of another node in dir are leftovers of a previous home, and are ignored.
func (nd NodeDir) preferRenewed(dir StateDir, files Files) Files {
	certificate, certErr := Home(dir).Node().readNodeFile(fileNodeCert)
	credential, credErr := Home(dir).Node().readNodeFile(fileNodeCred)
	trust, err := pki.ParseBundle(files.Bundle)
	if errors.Join(certErr, credErr, err) != nil || checkSameNode(trust, files.Credential, credential) != nil {
		return files
	}
	if certificateExpiry(certificate).Before(certificateExpiry(files.Certificate)) {
		return files
	}
	return Files{files.Bundle, certificate, credential}
}

// CertificateValidationTime returns the time at which a starting agent should validate its certificate. That is now, or
// the expiry time if the certificate has expired but can still be renewed. In the second case the agent renews
// the certificate before it joins.
func (nd NodeDir) CertificateValidationTime(dir StateDir, now time.Time) time.Time {
	files, err := nd.ReadFiles(dir)
	if err != nil {
		return now
	}
	end := certificateExpiry(files.Certificate)
	if trust, err := pki.ParseBundle(files.Bundle); err == nil {
		// An earlier release that was killed between two writes may have left a credential that expires
		// before the certificate.
		if own, err := trust.ReadVerified(files.Credential); err == nil && own.NotAfter.Before(end) {
			end = own.NotAfter
		}
	}
	if late := now.Sub(end); late > pki.Tolerance && late <= pki.ReturnTime {
		return end
	}
	return now
}

// certificateExpiry returns the expiry time of the first certificate in a PEM text, or the zero time if
// parsing fails.
func certificateExpiry(text []byte) time.Time {
	certs, err := pki.ParseCertificates(text)
	if err != nil {
		return time.Time{}
	}
	return certs[0].NotAfter
}
