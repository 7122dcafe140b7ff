package console

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestHostAndItsClientShareOneRowOfEvictions(t *testing.T) {
	evict := func(name string, isClient bool, second int64) *secgossipv1.Revocation {
		return &secgossipv1.Revocation{
			Verb: "evict", Name: name, Client: isClient, Issued: &timestamppb.Timestamp{Seconds: second},
		}
	}
	var got []string
	for _, row := range listEvictionRows([]*secgossipv1.Revocation{
		evict("web-2", false, 500), evict("web-3", false, 900), evict("web-2", true, 502), evict("web-3", true, 100),
	}) {
		got = append(got, row[0]+" "+row[1])
	}
	want := []string{"web-3 evict host", "web-2 evict host and client", "web-3 evict client"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
