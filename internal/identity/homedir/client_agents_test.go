package homedir

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

func TestAgentIsNamedBeforeItsAddress(t *testing.T) {
	for text, want := range map[string]Agent{
		"192.0.2.7:7373":           {Addr: "192.0.2.7:7373"},
		"web-1@192.0.2.7:7373":     {Addr: "192.0.2.7:7373", Node: "web-1"},
		"web-*@lb.example:7373":    {Addr: "lb.example:7373", Node: "web-*"},
		"*@[2001:db8::1]:7373":     {Addr: "[2001:db8::1]:7373", Node: "*"},
		"web_1@192.0.2.7:7373":     {},
		"@192.0.2.7:7373":          {},
		"web-1@192.0.2.7":          {},
		"web-1@web-2@x:1":          {},
		"web-1 web-2@192.0.2.7:73": {},
	} {
		if got, err := ParseAgent(text); got != want || (err != nil) != (want == Agent{}) {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

// A new client home records the expected node for its agent address. StoreAgent replaces only the entry for
// the same address.
func TestClientStoresExpectedNodePerAddress(t *testing.T) {
	order := ClientOrder{Name: "bob", Grants: []rpcauth.Grant{"members:read"}, RPCAddr: "web-1@192.0.2.7:7373"}
	bob := Home(filepath.Join(t.TempDir(), "bob"))
	if err := homes(t).keeper.CA().IssueClient(t.Context(), bob, order, refuseToAsk, time.Now()); err != nil {
		t.Fatal(err)
	}
	c, err := bob.Client().Load(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Key.Destroy()
	if got := AgentAt(c, c.RPCAddr); c.RPCAddr != "192.0.2.7:7373" || got.Node != "web-1" || !got.MatchesNode("web-1") || got.MatchesNode("web-2") {
		t.Errorf("at %s it means %+v, want web-1 alone", c.RPCAddr, got)
	}
	for _, agent := range []Agent{{Addr: "192.0.2.8:1", Node: "web-2"}, {Addr: c.RPCAddr, Node: "web-3", Revocations: "1"}} {
		if err := StoreAgent(c, agent); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := AgentAt(c, c.RPCAddr), (Agent{c.RPCAddr, "web-3", "1"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := AgentAt(c, "192.0.2.8:1"); got.Node != "web-2" {
		t.Errorf("another address: got %+v, want web-2", got)
	}
}

// Threat C25: an agent names a keeper whose address contains any character.
func TestAcceptedAddressKeepsTheFileOfAgentsReadable(t *testing.T) {
	c := &Client{home: copyOf(t, homes(t).client)}
	texts, stored := []string{"", "\xff", "\x00", "\n", " ", "#", ",", "@", "%", "ü", "\u0085", "\u2028", "\ufeff"}, 0
	for _, text := range texts {
		for _, host := range []string{"a" + text + "b", "a/" + text + "b"} {
			agent, err := ParseAgent("web-2@" + host + ":7373")
			if err != nil {
				continue
			}
			if err := StoreFurtherAgents(c, []Agent{agent}); err != nil {
				t.Fatal(err)
			}
			stored++
			if got, err := WithFurtherAgents(c, "a:1"); got != "a:1,"+agent.String() {
				t.Errorf("got %q (%v), want the further agent %q", got, err, agent)
			}
		}
	}
	if stored != 4 {
		t.Errorf("%d addresses were accepted, want the 4 with only letters and a slash", stored)
	}
}
