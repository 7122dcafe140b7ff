package secgossip

import (
	"crypto/tls"

	"github.com/secgossip/secgossip/pki"
)

func identityWith(id Identity, issued *pki.Issued) Identity {
	own := &tls.Certificate{Certificate: issued.Chain, PrivateKey: id.Signing}
	id.Credential = issued.Credential
	id.Certificate = func() (*tls.Certificate, error) { return own, nil }
	return id
}

// isRevoked reports whether this host treats the current identity of another host as revoked.
func (h *host) isRevoked(who *host) bool {
	h.c.t.Helper()
	own := must(h.c.root.Trust().ReadVerified(who.identity.Credential))(h.c.t)
	return h.node.config.Trust.CheckRevoked(own.Kind, own.Name, own.SigningKey, own.NotBefore) != nil
}
