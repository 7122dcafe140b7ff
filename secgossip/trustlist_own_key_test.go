package secgossip

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat K31: the records of a host can name the public root key as the key of a node.
func TestTrustListNeverEndsTheKeyThatSignsIt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		own := pki.KeyEntry(c.root.Trust().Authorities()[0].Key)
		if _, err := c.root.SignTrustList(pki.TrustList{Ended: []pki.ListEntry{own}}, time.Now()); err == nil {
			t.Error("the root key has ended itself")
		}
	})
}
