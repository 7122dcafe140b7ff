package home

import (
	"fmt"
	"os"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/issue"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
)

// RenewIssuer signs the issuing key of this keeper again with the root key, which must be in this home. It returns the
// end of the last certificate. Only keepers of earlier versions lack the certificates for all years.
func (h Home) RenewIssuer(dir StateDir, unlock Unlock, ask Passphrase, now time.Time) (until time.Time, err error) {
	switch {
	case !h.HasIssuer():
		return time.Time{}, &Problem{Err: fmt.Errorf("%s is %w as a keeper: it has no issuing CA", h, ErrMissing), Next: "run this on a keeper"}
	case !h.HasRoot():
		return time.Time{}, &Problem{
			Err:  fmt.Errorf("%s is %w for this: the root is not here", h, ErrMissing),
			Next: "name a backup that has it by --root-file",
		}
	}
	trust, err := h.loadTrustWithRevocations(dir, now)
	if err != nil {
		return time.Time{}, err
	}
	by, err := h.LoadIssuer(unlock, trust)
	if err != nil {
		return time.Time{}, err
	}
	defer by.Signer().(*keyring.SigningKey).Destroy()
	years, err := h.signIssuerCertificates(by, ask, now)
	if err != nil {
		return time.Time{}, err
	}
	certs, err := pki.ParseCertificates(years)
	if err != nil {
		return time.Time{}, err
	}
	return certs[len(certs)-1].NotAfter, h.replaceFiles(func() ([]disk.File, error) { return []disk.File{{Name: fileIssuerCert, Content: years}}, nil })
}

// signIssuerCertificates returns the certificates of an issuer for the years to come, in PEM.
func (h Home) signIssuerCertificates(by *pki.Authority, ask Passphrase, now time.Time) ([]byte, error) {
	root, err := h.issuingAuthority(by.Trust(), Unlock{}, true, ask)
	if err != nil {
		return nil, err
	}
	defer root.Signer().(*keyring.SigningKey).Destroy()
	years, err := issue.Issue(root, issue.IssuingKey{Former: by}, now)
	return pki.EncodeCertificates(years.Chain), err
}

// addCurrentIssuer has trust know the certificate that the issuer of this keeper uses now, for others to
// learn. The one beside the node's own certificate may be that of the year before. It returns the id of
// the issuer's key.
func (h Home) addCurrentIssuer(trust *pki.Trust, now time.Time) (id [16]byte) {
	text, err := os.ReadFile(h.filePath(fileIssuerCert))
	if err != nil {
		return id // it is no keeper
	}
	if certs, err := pki.ParseCertificates(text); err == nil {
		// One that does not verify is reported where the issuer signs.
		_, _ = trust.AddIssuer(pki.IssuerOfNow(certs, now).Raw, now)
		copy(id[:], certs[0].SubjectKeyId)
	}
	return id
}
