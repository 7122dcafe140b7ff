package evictcmd

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
)

// Threat K31: x was evicted, and b is a member.
func TestAgentSupportsOnlyTheLinesThatItKnows(t *testing.T) {
	x, b, now := [32]byte{1}, [32]byte{2}, time.Now()
	former := []*secgossipv1.Revocation{
		{Verb: "evict", Name: "x", PrincipalKey: pkiflag.Fingerprint(x[:]), Before: timestamppb.New(now)},
	}
	members := []*secgossipv1.Member{{Name: "b", PrincipalKey: pkiflag.Fingerprint(b[:])}}
	for line, want := range map[rootplan.Line]bool{
		{Action: "evict", Name: "x", Key: x, Cutoff: now}:                 true,
		{Action: "ban", Name: "x", Key: x}:                                true,
		{Action: "evict", Name: "b", Key: b}:                              true,
		{Action: "evict", Name: "x", Key: x, Cutoff: now.Add(-time.Hour)}: false,
		{Action: "unban", Name: "x", Key: x, Cutoff: now}:                 false,
		{Action: "evict", Name: "b", Key: b, Cutoff: now}:                 false,
		{Action: "evict", Name: "x", Key: b}:                              false,
	} {
		if got := isLineKnown(line, former, members); got != want {
			t.Errorf("%+v: got %t, want %t", line, got, want)
		}
	}
}
