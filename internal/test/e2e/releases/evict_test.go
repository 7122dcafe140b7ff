package releases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
)

// Agents of the first release still accept signatures of an evicted keeper. The command names these agents.
func TestEvictionOfAKeeperNamesAgentsThatStillAcceptIt(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Passphrase = firstkeeper.Create(t, "releases", c.PathOf("web-1"))
	keeper := c.add("web-1", "")
	c.must(c.IssueKeeper(t.Context(), "web-1", "web-2"))
	otherKeeper := &lab.Node{Name: "web-2", Flags: []string{"--profile", "local", "--retry-join", keeper.Gossip}}
	c.must(c.Start(t.Context(), otherKeeper))
	c.nodes = append(c.nodes, otherKeeper)
	c.must(c.oldCommands.IssueNode(t.Context(), "web-1", "web-3"))
	older := c.add("web-3", c.oldCommands.Bin)
	c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))

	said, err := c.Ask(t.Context(), "web-1", keeper, "--json", "evict", "web-2", "--reason", "stolen")
	refusal, ok := errors.AsType[*lab.CommandError](err)
	if !ok || refusal.Code != 5 ||
		!strings.Contains(refusal.Stderr, "accept certificates signed by that keeper's issuing key: web-3") {
		t.Errorf("got %q (%v)", said, err)
	}
	var view struct {
		AcceptedBy []string `json:"accepted_by"`
	}
	c.must(json.Unmarshal([]byte(said), &view))
	if !slices.Equal(view.AcceptedBy, []string{"web-3"}) {
		t.Errorf("got %+v, want web-3", view)
	}
	c.nodes = slices.Delete(c.nodes, 1, 2)
	const warning = "web-2 was evicted, but these hosts still trust its issuing key: web-3"
	if said, err := c.Ask(t.Context(), "web-1", keeper, "status"); err == nil || !strings.Contains(said, warning) {
		t.Errorf("status says %q (%v)", said, err)
	}
	c.upgrade(older)
	c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))
	if said := c.ask(keeper, "status", "--wait", "converged"); strings.Contains(said, warning) {
		t.Errorf("when web-3 is upgraded, status says %q", said)
	}
}

// A keeper of the first release does not record invitations, so it cannot evict with --with-invited.
func TestCommandsOfBothReleasesEvictAtAgentsOfTheOther(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must(c.oldCommands.Init(t.Context(), "releases", "web-1"))
	keeper := c.add("web-1", c.oldCommands.Bin)
	for _, name := range []string{"alice", "bob"} {
		c.must(c.oldCommands.IssueClient(t.Context(), "web-1", name, "members:read"))
	}
	_, failure := c.Ask(t.Context(), "web-1", keeper, "evict", "alice")
	if !strings.Contains(fmt.Sprint(failure), "run the command again with --client") {
		t.Errorf("got %v, want a hint to repeat the command with --client", failure)
	}
	c.ask(keeper, "evict", "--client", "alice")
	c.checkRefused("alice", keeper)
	if said, err := c.Ask(t.Context(), "web-1", keeper, "evict", "bob", "--with-invited"); err == nil {
		t.Errorf("an agent that does not know who invited whom says %q", said)
	}
	c.upgrade(keeper)
	line := c.ask(keeper, "invite", "--client", "carol", "--grant", "members:read")
	_, err := c.Lab.Run(t.Context(), lab.Command{Args: []string{"--home", c.PathOf("carol"), "enroll"}, Stdin: line})
	c.must(err)
	if _, err := c.oldCommands.Ask(t.Context(), "web-1", keeper, "evict", "--client", "carol"); err != nil {
		t.Error(err)
	}
	var list struct {
		Revocations []struct {
			Name string
			Key  string `json:"principal_key"`
		}
	}
	c.must(c.AskJSON(t.Context(), &list, "web-1", keeper, "evict", "--list"))
	if len(list.Revocations) != 2 || list.Revocations[1].Name != "carol" || list.Revocations[1].Key == "" {
		t.Errorf("got %+v, want that the key of carol is revoked too", list.Revocations)
	}
}

// Members of the first release close the connections of an evicted host without a reason.
func TestHostThatOldMembersRejectReportsTheCause(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must(c.oldCommands.Init(t.Context(), "releases", "web-1"))
	keeper := c.add("web-1", c.oldCommands.Bin)
	c.must(c.oldCommands.IssueNode(t.Context(), "web-1", "web-2"))
	host := c.add("web-2", "")
	c.must(c.AwaitAlive(t.Context(), "web-1", c.nodes))
	c.must(host.Kill())
	c.must(os.RemoveAll(c.PathOf("web-2/state"))) // so that the host knows only its join address
	c.ask(keeper, "evict", "web-2")
	host.Flags = append(host.Flags, "--retry-join", keeper.Gossip, "--retry-interval", "1s")
	c.must(c.Start(t.Context(), host))
	c.must(lab.Await(t.Context(), func(ctx context.Context) error {
		said, err := c.Lab.Run(ctx, lab.Command{Args: []string{"--home", c.PathOf("web-2"), "status"}})
		if !strings.Contains(said, "WARNING: other hosts reject this host's certificate (most recently web-1)") {
			return fmt.Errorf("status says %q (%w)", said, err)
		}
		return nil
	}))
	log, err := os.ReadFile(c.Log("web-2"))
	c.must(err)
	if !strings.Contains(string(log), "it closed the connection when it saw this node's certificate") {
		t.Errorf("the log does not say what it may be: %s", log)
	}
}
