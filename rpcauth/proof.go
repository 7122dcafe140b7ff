package rpcauth

import (
	"crypto/sha256"
	"crypto/x509"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
)

// proofLife is how long it counts that certificate and token of a caller were verified. Three
// signatures then serve all calls of that time, which a program that fires events makes by the
// thousand.
const proofLife = time.Second

// maxProofs is how many proofs one generation remembers, of 1 KiB each.
const maxProofs = 128

// proofs remembers callers that were let in lately, by all that they had shown.
//
// This is safe because a proof helps nobody but the caller whose key TLS has just seen, and
// because only signatures are taken from it: see Principal.stillGood. What else can change is
// whose signatures count, when a root is replaced, and that holds proofLife later.
type proofs struct {
	mu    sync.Mutex
	known slots.Memory[[sha256.Size]byte, proof]
}

type proof struct {
	principal *Principal
	at        time.Time
}

func newProofs() *proofs {
	return &proofs{known: slots.Memory[[sha256.Size]byte, proof]{Limit: maxProofs}}
}

// digestOfShown is the digest of what a caller shows: the certificates of its connection, and the token.
func digestOfShown(certificates []*x509.Certificate, token []byte) [sha256.Size]byte {
	h := sha256.New()
	for _, certificate := range certificates {
		h.Write(certificate.Raw) // DER, which says its own length
	}
	h.Write(token)
	return [sha256.Size]byte(h.Sum(nil))
}

// get returns who has shown this within proofLife, nil if nobody has.
func (p *proofs) get(shown [sha256.Size]byte, now time.Time) *Principal {
	p.mu.Lock()
	defer p.mu.Unlock()
	known, ok := p.known.Get(shown)
	if age := now.Sub(known.at); !ok || age < 0 || age >= proofLife {
		return nil
	}
	return known.principal
}

func (p *proofs) rememberProof(shown [sha256.Size]byte, principal *Principal, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known.Put(shown, proof{principal, now})
}

// stillGood asks again what may have changed since certificate and token were verified: the
// time, and whether either was revoked. A certificate does not outlive its signer's.
func (p *Principal) stillGood(trust *pki.Trust, certificate *x509.Certificate, now time.Time) bool {
	return pki.CheckTime(certificate.NotBefore, certificate.NotAfter, now) == nil &&
		p.Token.checkTimes(now) == nil &&
		trust.CheckRevoked(pki.KindClient, p.Name, p.Key, certificate.NotBefore) == nil &&
		p.Token.CheckRevoked(trust) == nil &&
		p.Token.checkSigner(trust, now) == nil
}
