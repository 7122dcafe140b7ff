package lab

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestAgentsInNamespacesFindEachOther(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	if why := WhyNoNetworks(t.Context()); why != "" {
		missing.SkipPrivilegedf(t, "%v", why)
	}
	l := secgossip.ForTest(t, "test")
	network, err := NewNetwork(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { network.Remove() })

	var nodes []*Node
	for i, addr := range []string{"203.0.113.7/24", "198.51.100.8/24"} {
		host, err := network.Add(t.Context(), netip.MustParsePrefix(addr))
		if err != nil {
			t.Fatal(err)
		}
		// All agents use the same ports, and RPC listens on the loopback interface of each namespace.
		gossip := netip.AddrPortFrom(host.Addrs[0].Addr(), 7946).String()
		nodes = append(nodes, &Node{Name: fmt.Sprintf("web-%d", i+1), Gossip: gossip, RPC: fmt.Sprintf("127.0.0.%d:7373", i+1), Prefix: host.Prefix()})
	}
	if err := l.Init(t.Context(), "lab", nodes[0].Name); err != nil {
		t.Fatal(err)
	}
	if err := l.IssueNode(t.Context(), nodes[0].Name, nodes[1].Name); err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes {
		if node != nodes[0] {
			node.Flags = []string{"--join", nodes[0].Gossip}
		}
		if err := l.Start(t.Context(), node); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.AwaitAlive(t.Context(), nodes[0].Name, nodes); err != nil {
		t.Fatal(err)
	}
	if err := StopAll(nodes); err != nil {
		t.Error(err)
	}
}
