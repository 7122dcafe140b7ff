package secgossiptest_test

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
	"github.com/secgossip/secgossip/secgossiptest"
)

func TestMain(m *testing.M) {
	// memberlist's Shutdown does not wait for an unanswered probe, which ends only at its own timeout.
	lastProbe := goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")
	goleak.VerifyTestMain(m, goleak.IgnoreCurrent(), lastProbe)
}

func TestEventReachesAllNodesOfANewCluster(t *testing.T) {
	receivers := make(chan string, 3)
	cluster := secgossiptest.NewCluster(t, 3, func(name string, config *secgossip.Config) {
		config.Observer = secgossip.Callbacks{OnEvent: func(secgossip.Event) { receivers <- name }}
	})
	for _, node := range cluster.Nodes {
		if got := node.Figures().Members[secgossip.StatusAlive]; got != 3 {
			t.Errorf("%s lists %d live members, want 3", node.Name(), got)
		}
	}
	sender := cluster.Nodes[2]
	if _, err := sender.Fire(rpcauth.EventRequest{Name: "deploy", Payload: make([]byte, 2*rpcauth.MaxEventPayload)}); err != nil {
		t.Fatal(err)
	}
	for received := make(map[string]bool); len(received) < 3; {
		select {
		case name := <-receivers:
			received[name] = true
		case <-time.After(time.Minute):
			t.Fatalf("the event reached %v, want 3 nodes", received)
		}
	}
	if err := sender.Close(); err != nil {
		t.Error(err)
	}
	cluster.AwaitStatus(sender.Name(), secgossip.StatusLeft)
	if _, err := sender.Fire(rpcauth.EventRequest{Name: "deploy"}); !errors.Is(err, secgossip.ErrClosed) {
		t.Errorf("Fire after Close: got %v, want ErrClosed", err)
	}
}

func BenchmarkNewCluster(b *testing.B) {
	for b.Loop() {
		for _, node := range secgossiptest.NewCluster(b, 3).Nodes {
			node.Node.Close()
		}
	}
}
