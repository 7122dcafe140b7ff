package rpcauth

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

func TestRemovalIsValidForRemovalLife(t *testing.T) {
	c := newCluster(t, "prod")
	raw, err := SignRemoval(testKey("ops"), c.token(t, "ops", "node:leave"), RemovalRequest{Cluster: c.trust.Cluster(), Node: "web-1", Sequence: 1}, start)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		after time.Duration
		want  error
	}{
		{-pki.Tolerance - time.Millisecond, ErrNotYetValid}, {-pki.Tolerance, nil}, {RemovalLife - time.Millisecond, nil}, {RemovalLife, ErrExpired},
	} {
		_, err := NewVerifier(c.trust).VerifyRemoval(raw, start.Add(test.after))
		wantError(t, test.after.String(), err, test.want)
	}
}
