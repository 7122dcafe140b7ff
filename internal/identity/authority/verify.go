package authority

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// VerifyClient verifies the certificate chain and the token of a client at the given time, and returns the
// order that renews both.
func VerifyClient(
	trust *pki.Trust, chain []*x509.Certificate, rawToken []byte, verifyAt time.Time,
) (ClientRenewal, error) {
	if len(chain) == 0 {
		return ClientRenewal{}, fmt.Errorf("certificate chain %w: it is empty", pki.ErrProfile)
	}
	identity, err := trust.VerifyChain(chain, verifyAt, pki.KindClient)
	if err != nil {
		return ClientRenewal{}, err
	}
	for _, issuer := range chain[1:] {
		_, _ = trust.AddIssuer(issuer.Raw, verifyAt) // if this fails, VerifyToken fails below
	}
	token, err := rpcauth.NewVerifier(trust).VerifyToken(rawToken, verifyAt)
	if err == nil && (token.Subject != identity.Name || !token.Key.Equal(identity.Key)) {
		err = fmt.Errorf("%w: the token is for %q, but the certificate is for %q",
			pki.ErrMismatch, token.Subject, identity.Name)
	}
	return ClientRenewal{chain[0], token}, err
}
