package trustlist

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

func hashKey(key [32]byte) string { return fmt.Sprintf("%x", sha256.Sum256(key[:])) }

func TestOnlyItsOwnRevocationTakesAHostOffTheLastList(t *testing.T) {
	node, listedAt := homedir.ListedNode{Name: "b", Key: [32]byte{1}}, time.Now()
	own, other := hashKey(node.Key), hashKey([32]byte{2})
	earlier, later := timestamppb.New(listedAt), timestamppb.New(listedAt.Add(time.Minute))
	for revocation, want := range map[*secgossipv1.Revocation]bool{
		{Verb: "evict", Name: "b", PrincipalKey: own, Before: later}:     true,
		{Verb: "evict", Name: "b", Before: later}:                        true,
		{Verb: "unban", Name: "b", PrincipalKey: own, Before: later}:     true,
		{Verb: "evict", Name: "c", PrincipalKey: own, Before: later}:     true,
		{Verb: "evict", Name: "b", PrincipalKey: other, Before: later}:   true,
		{Verb: "evict", Name: "b", PrincipalKey: other, Before: earlier}: false,
		{Verb: "evict", Name: "b", Client: true, Before: later}:          false,
		{Verb: "evict", Name: "c", Before: later}:                        false,
	} {
		if got := revokesNode(revocation, node, listedAt); got != want {
			t.Errorf("%v: got %t, want %t", revocation, got, want)
		}
	}
}

func TestEachRemainderOfTheThiefIsFound(t *testing.T) {
	host, client, other := [32]byte{1}, [32]byte{2}, hashKey([32]byte{3})
	var last LastList
	last.Rotation.Stolen = &homedir.StolenRoot{Nodes: []homedir.ListedNode{{Name: "a", Key: host}}}
	own := new(rpcauth.Token)
	own.Subject = "alice"
	own.Key = client[:]
	list := &secgossipv1.TrustList{Ids: []string{"own"}}
	members := []*secgossipv1.Member{
		{Name: "a", PrincipalKey: hashKey(host), Status: "alive"}, {Name: "x", PrincipalKey: other, Status: "evicted"},
	}
	clients := []*secgossipv1.Enrollment{
		{Client: true, Name: "alice", PrincipalKey: hashKey(client)}, {Client: true, Name: "spy", Revoked: true},
	}
	if got := last.findRemainders(list, members, clients, own); got != nil {
		t.Errorf("got %q, want no remainder", got)
	}

	list.Ids = append(list.Ids, "other")
	members[0].PrincipalKey = other
	members[1].Status = "alive"
	clients[0].PrincipalKey = other
	clients[1].Revoked = false
	want := []string{"another trust list", "node a", "node x", "client alice", "client spy"}
	if got := last.findRemainders(list, members, clients, own); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
