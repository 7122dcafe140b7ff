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
func VerifyClient(trust *pki.Trust, chain []*x509.Certificate, rawToken []byte, at time.Time) (ClientRenewal, error) {
	if len(chain) == 0 {
		return ClientRenewal{}, fmt.Errorf("certificate chain %w: it is empty", pki.ErrProfile)
	}
	who, err := trust.VerifyChain(chain, at, pki.KindClient)
	if err != nil {
		return ClientRenewal{}, err
	}
	for _, issuer := range chain[1:] {
		_, _ = trust.AddIssuer(issuer.Raw, at) // if this fails, VerifyToken fails below
	}
	token, err := rpcauth.NewVerifier(trust).VerifyToken(rawToken, at)
	if err == nil && (token.Subject != who.Name || !token.Key.Equal(who.Key)) {
		err = fmt.Errorf("%w: the token of %q with the certificate of %q", pki.ErrMismatch, token.Subject, who.Name)
	}
	return ClientRenewal{chain[0], token}, err
}
