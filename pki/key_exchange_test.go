package pki

import (
	"crypto/tls"
	"testing"
)

// Threat N13.
func TestKeyExchangeIsPostQuantumIfThePeerOffersIt(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	node := certificateFunc(mustNode(t, c.issuer), testKey(seedNode))
	for want, offered := range map[tls.CurveID][]tls.CurveID{
		tls.X25519MLKEM768: {tls.CurveP256, tls.X25519, tls.X25519MLKEM768},
		tls.X25519:         {tls.CurveP256, tls.X25519},
	} {
		peer := c.trust.ClientTLS(node, "web-1", clock)
		peer.CurvePreferences = offered
		listener, _, err, _ := connect(t, c.trust.ServerTLS(node, []Kind{KindNode}, clock), peer)
		if got := listener.ConnectionState().CurveID; got != want || err != nil {
			t.Errorf("the peer offers %v: got %v (%v), want %v", offered, got, err, want)
		}
	}
}
