package rpcauth

import (
	"crypto/sha256"
	"crypto/x509"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/limit/slots"
)

// callerCacheLife is how long the gate reuses the verification of a certificate and token. It saves three
// signature checks per call for programs that fire thousands of events per second.
const callerCacheLife = time.Second

// maxCachedCallers is the number of callers in one generation of the cache. An entry has about 1 KiB.
const maxCachedCallers = 128

// callerCache stores recently authenticated callers, keyed by the digest of their certificates and token. The caller
// must still prove its key in TLS. A hit skips only the signature checks; Principal.Recheck repeats the other checks.
// The replacement of a root key therefore takes effect with a delay of up to callerCacheLife.
type callerCache struct {
	mu      sync.Mutex
	entries slots.GenerationalCache[[sha256.Size]byte, cachedCaller]
}

type cachedCaller struct {
	principal  *Principal
	verifiedAt time.Time
}

func newCallerCache() *callerCache {
	return &callerCache{entries: slots.GenerationalCache[[sha256.Size]byte, cachedCaller]{Limit: maxCachedCallers}}
}

// digestOfCaller returns the SHA-256 of the certificate chain and the token of a caller.
func digestOfCaller(certificates []*x509.Certificate, token []byte) [sha256.Size]byte {
	h := sha256.New()
	for _, certificate := range certificates {
		h.Write(certificate.Raw) // DER encodes its length, so no separator is needed
	}
	h.Write(token)
	return [sha256.Size]byte(h.Sum(nil))
}

// lookupCaller returns the caller that was verified with this digest within callerCacheLife, or nil.
func (c *callerCache) lookupCaller(shown [sha256.Size]byte, now time.Time) *Principal {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, ok := c.entries.Get(shown)
	if age := now.Sub(known.verifiedAt); !ok || age < 0 || age >= callerCacheLife {
		return nil
	}
	return known.principal
}

func (c *callerCache) put(shown [sha256.Size]byte, principal *Principal, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Put(shown, cachedCaller{principal, now})
}
