package field

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// A node is evicted while it is down, and then all agents are killed. After the restart, the members still
// reject the evicted node. It gets no new epoch and reports why.
func TestEvictionSurvivesAPowerCutOfAllHosts(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l := program.ForTest(t, "evict")
	must(l.Init(ctx, "evict", keeper))
	nodes := []*lab.Node{{Name: keeper}, {Name: "b"}, {Name: "x"}}
	for _, node := range nodes {
		if node != nodes[0] {
			must(l.IssueNode(ctx, keeper, node.Name))
			node.Flags = []string{"--retry-join", nodes[0].Gossip}
		}
		must(l.Start(ctx, node))
	}
	must(l.AwaitAlive(ctx, keeper, nodes))

	// Kill the node first, because an agent that has stored its own eviction does not start again.
	must(nodes[2].Kill())
	var done struct {
		Confirmed []string
		Epoch     uint64
	}
	must(l.AskJSON(ctx, &done, keeper, nodes[0], "evict", "x"))
	if len(done.Confirmed) != 2 || done.Epoch != 2 {
		t.Errorf("the command says %+v, want both nodes and epoch 2", done)
	}
	for _, node := range nodes[:2] {
		must(node.Kill())
	}
	for _, node := range []*lab.Node{nodes[1], nodes[0], nodes[2]} { // the keeper does not start first
		must(l.Start(ctx, node))
	}
	must(l.AwaitAlive(ctx, keeper, nodes[:2]))
	must(lab.Await(ctx, func(ctx context.Context) error {
		info, err := l.Info(ctx, keeper, nodes[1])
		if err == nil && info["keys"]["primary"] != "2" {
			err = fmt.Errorf("b uses epoch %s, want 2", info["keys"]["primary"])
		}
		return err
	}))
	// Wait until the evicted node has tried to join.
	must(lab.Await(ctx, func(ctx context.Context) error {
		counters, err := l.Counters(ctx, keeper, nodes[0])
		if err == nil && counters["streams_refused"] == 0 {
			err = errors.New("the keeper has turned nobody away")
		}
		return err
	}))
	// Clients reject the evicted agent's certificate, so use its local socket.
	ask := func(args ...string) (string, error) {
		return l.Run(ctx, lab.Command{Args: append([]string{"--home", l.PathOf("x")}, args...)})
	}
	out, err := ask("info", "--json")
	must(err)
	var info map[string]map[string]string
	must(json.Unmarshal([]byte(out), &info))
	if got := info["keys"]["highest"]; got != "1" {
		t.Errorf("the evicted node has epoch %s, want 1", got)
	}
	must(lab.Await(ctx, func(ctx context.Context) error {
		_, err := ask("status")
		if refusal, ok := errors.AsType[*lab.CommandError](err); !ok || !strings.Contains(refusal.Stderr, "evicted by keeper "+keeper) {
			return fmt.Errorf("the evicted node says of itself %w, want who evicted it", err)
		}
		return nil
	}))
	must(lab.StopAll(nodes))
}
