package rpcauth

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Principal is a caller whose certificate and token a Gate has verified.
type Principal struct {
	Name  pki.Name          // client name, the same in certificate and token
	Key   ed25519.PublicKey // client key, the same in certificate and token
	Token *Token

	gate        *Gate
	certificate *x509.Certificate
}

// Recheck returns an error if the caller has expired or was revoked since the Gate admitted it. A
// long-running procedure, such as a stream, calls Recheck before each step. Recheck verifies no signature.
func (p *Principal) Recheck() error {
	if p.gate == nil {
		return errNoGate
	}
	return p.recheckAt(p.gate.config.Now())
}

// recheckAt implements Recheck. The signer's expiry needs no check, because a certificate never outlives its signer.
func (p *Principal) recheckAt(now time.Time) error {
	trust := p.gate.config.Verifier.trust
	// Check the certificate separately. It can be older than the token, so an eviction may apply only to it.
	ofCertificate := TokenIssuance(p.Name, p.Key, p.Token.ID, p.Token.signer, p.certificate.NotBefore)
	ofCertificate.Token = ""
	return cmp.Or(
		pki.CheckTime(p.certificate.NotBefore, p.certificate.NotAfter, now), p.Token.checkTimes(now),
		trust.CheckIssuance(ofCertificate), p.Token.CheckRevoked(trust), p.Token.checkSigner(trust, now))
}

type principalKey struct{}

// PrincipalFrom returns the authenticated caller from the context of a request that has passed a Gate.
func PrincipalFrom(ctx context.Context) (*Principal, bool) {
	principal, ok := ctx.Value(principalKey{}).(*Principal)
	return principal, ok
}

var (
	errNoGate    = errors.New("no gate has admitted the caller")
	errNoTLS     = errors.New("no TLS connection")
	errNoToken   = errors.New("no token")
	errOtherKey  = errors.New("the token is not bound to the key of the certificate")
	errOtherName = errors.New("the token belongs to another client")
)

// authenticate verifies the certificate and the token of the caller. If only the token is invalid, it still
// returns the name in the certificate, for the audit record. With pki.ErrSignerRevoked it also returns the
// principal (see Rule.Anyone). The error is an ownTokenError if the caller may learn it.
//
// Threat K07: both checks run before any refusal, so that the response time does not reveal which check failed.
func (g *Gate) authenticate(r *http.Request, now time.Time) (*Principal, pki.Name, error) {
	raw, headerErr := bearerToken(r.Header)
	var key [sha256.Size]byte
	if r.TLS != nil && r.TLS.HandshakeComplete && len(r.TLS.PeerCertificates) > 0 && headerErr == nil {
		key = digestOfCaller(r.TLS.PeerCertificates, raw)
		if known := g.callers.lookupCaller(key, now); known != nil && known.recheckAt(now) == nil {
			return known, known.Name, nil
		}
	}
	token, tokenErr := g.config.Verifier.verifyKeepingInvalid(raw, now)
	// The listener has already verified this chain. The second check makes the gate safe with any listener,
	// and refuses calls on an old connection after the certificate has expired.
	if r.TLS == nil || !r.TLS.HandshakeComplete {
		return nil, "", errNoTLS
	}
	caller, err := g.config.Verifier.trust.VerifyChain(r.TLS.PeerCertificates, now, pki.KindClient)
	if err != nil {
		if isTokenOfCaller(token, r) {
			err = ownTokenError{err} // the certificate has expired or was revoked since the handshake
		}
		return nil, "", err
	}
	if headerErr != nil {
		return nil, caller.Name, headerErr
	}
	if token == nil {
		return nil, caller.Name, tokenErr
	}
	if !token.Key.Equal(caller.Key) {
		return nil, caller.Name, errOtherKey
	}
	if token.Subject != caller.Name {
		return nil, caller.Name, errOtherName
	}
	if tokenErr != nil {
		tokenErr = ownTokenError{tokenErr}
		if !errors.Is(tokenErr, pki.ErrSignerRevoked) {
			return nil, caller.Name, tokenErr
		}
	}
	principal := &Principal{
		Name: caller.Name, Key: caller.Key, Token: token, gate: g, certificate: r.TLS.PeerCertificates[0],
	}
	if tokenErr == nil {
		g.callers.put(key, principal, now)
	}
	return principal, caller.Name, tokenErr
}

// isTokenOfCaller reports whether a genuine token is bound to the key that the caller has proven in TLS. token may be
// nil.
func isTokenOfCaller(token *Token, r *http.Request) bool {
	proven := presentedKey(r)
	return token != nil && token.Key.Equal(ed25519.PublicKey(proven[:]))
}

// bearerToken returns the token in the header "Authorization: Bearer sgt_...". The header must occur exactly once.
func bearerToken(header http.Header) ([]byte, error) {
	values := header.Values("Authorization")
	if len(values) != 1 {
		return nil, errNoToken
	}
	text, ok := strings.CutPrefix(values[0], "Bearer ")
	if !ok {
		return nil, errNoToken
	}
	return ParseTokenText(text)
}

// presentedKey returns the key in the caller's certificate without verifying the certificate. TLS has proven
// that the caller has the private key, which is enough for the rate-limit exemption.
func presentedKey(r *http.Request) callerKey {
	var out callerKey
	if r.TLS != nil && r.TLS.HandshakeComplete && len(r.TLS.PeerCertificates) > 0 {
		if key, ok := r.TLS.PeerCertificates[0].PublicKey.(ed25519.PublicKey); ok {
			copy(out[:], key)
		}
	}
	return out
}
