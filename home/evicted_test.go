package home_test

import (
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
	"github.com/secgossip/secgossip/secgossiptest"
)

func TestEvictedNodeFiresNoEvent(t *testing.T) {
	cluster := secgossiptest.NewCluster(t, 2)
	node := cluster.Nodes[1]
	eviction := secgossip.RevocationRequest{Verb: secgossip.VerbEvict, Name: node.Name()}
	if _, err := cluster.Nodes[0].Revoke(t.Context(), eviction); err != nil {
		t.Fatal(err)
	}
	var err error
	for end := time.Now().Add(30 * time.Second); err == nil && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
		_, err = node.Fire(rpcauth.EventRequest{Name: "deploy"})
	}
	if !errors.Is(err, pki.ErrRevoked) {
		t.Errorf("got %v, want pki.ErrRevoked", err)
	}
}
