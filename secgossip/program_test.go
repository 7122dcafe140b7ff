package secgossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// These tests cover the promises to programs that embed a node.

func TestNodeAnswersBuiltinQueriesWhileItsObserverIsBusy(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b")
		release := make(chan struct{})
		b.settings = func(config *Config) {
			config.ObservedBuiltins = []string{rpcauth.WitnessQuery}
			config.Observer = Callbacks{
				OnEvent: func(Event) { <-release },
				OnQuery: func(q Query) { q.Respond([]byte("0.42")) },
			}
		}
		b.start().join(a)
		c.settle()
		ops := c.client("ops", "admin")
		if err := ops.fire(a, "slow", ""); err != nil {
			t.Fatal(err)
		}
		c.settle()
		for name, payload := range map[string][]byte{
			rpcauth.OutcomeQuery: outcome.EncodeQuestion(make([]outcome.ID, 1)), rpcauth.RootQuery: nil, rpcauth.RunsQuery: nil, rpcauth.ValueQuery: []byte("deploy"),
		} {
			got := ops.ask(a, name, func(r *rpcauth.QueryRequest) { r.Payload = payload })
			if len(got.answers) != 2 || strings.Contains(got.String(), "0.42") {
				t.Errorf("%s: got %v, want an answer of each node itself", name, got)
			}
		}
		close(release)
		got := ops.ask(a, rpcauth.WitnessQuery, func(r *rpcauth.QueryRequest) { r.Payload = []byte("a") })
		if text := got.String(); !strings.Contains(text, "[]") || !strings.Contains(text, "0.42") {
			t.Errorf("got %v, want [] from a, and 0.42 from the observer of b", got)
		}
		if seen := a.observations.receivedQueries(); len(seen) > 0 {
			t.Errorf("the observer received %s, want no query", seen[0].Name)
		}
	})
}

func TestClosedNodeReturnsErrClosedAndWritesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, ops, ctx := c.host("a").start(), c.client("ops", "admin"), t.Context()
		n, query := a.node, ops.signQuery(a, "load", nil)
		if _, err := n.Rotate(ctx, nil); err != nil {
			t.Fatalf("Rotate without a report function: %v", err)
		}
		n.Close()
		before := must(os.ReadFile(a.keyring))(t)
		last := func(_ any, err error) error { return err }
		for call, err := range map[string]error{
			"Rotate": last(n.Rotate(ctx, nil)), "Install": last(n.Install(ctx, nil)),
			"Revoke": last(n.Revoke(ctx, RevocationRequest{Verb: VerbBan, Name: "x"})),
			"Fire":   last(n.Fire(ops.sign("deploy", ""), ops.publicKey())), "Ask": last(n.Ask(query, ops.publicKey())),
			"FireAll": n.FireAll([][]byte{ops.sign("deploy", "")}, ops.publicKey())[0],
			"Leave":   n.Leave(), "LeaveToReturn": n.LeaveToReturn(), "Answer": n.Answer(QueryID{}, nil),
		} {
			if !errors.Is(err, ErrClosed) {
				t.Errorf("%s: got %v, want ErrClosed", call, err)
			}
		}
		if !bytes.Equal(before, must(os.ReadFile(a.keyring))(t)) {
			t.Error("the closed node has changed its keyring")
		}
	})
}

func TestNodeSharesNoTagsWithItsCaller(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b").start("role", "db")
		a.settings = func(config *Config) {
			config.Observer = Callbacks{OnMember: func(_ string, m Member) { clear(m.Tags) }}
		}
		a.start("role", "web").join(b)
		c.settle()
		for _, m := range a.node.Members() {
			one, _ := a.node.Member(m.Name)
			holder, _ := a.node.Holder(m.Name)
			clear(m.Tags)
			clear(one.Tags)
			clear(holder.Tags)
		}
		all := a.node.Members()
		if got, want := fmt.Sprint(a.node.Tags(), all[0].Tags, all[1].Tags), "map[role:web] map[role:web] map[role:db]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestJoinReturnsTheDeadlineOfItsContext(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, silent := c.host("a").start(), c.host("silent")
		listener := must(c.net.Host(silent.addr.Addr()).Listen(silent.addr))(t)
		defer listener.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := a.node.Join(ctx, []string{silent.addr.String()}); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want context.DeadlineExceeded", err)
		}
	})
}

// Members forward one leave message of a node per minute, so the later messages must arrive directly.
func TestNoMemberExpectsANodeBackAfterLeave(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		rest := []*host{c.host("a").start()}
		for _, name := range []string{"b", "d", "e", "f", "g"} {
			rest = append(rest, c.host(name).start().join(rest[0]))
		}
		guest := c.host("guest")
		for run := range 4 {
			guest.start().join(rest[0])
			time.Sleep(12 * time.Second) // until each member has exchanged packets with this run
			if err := guest.node.Leave(); err != nil {
				t.Fatal(err)
			}
			guest.stop()
			c.settle()
			for _, h := range rest {
				if m, _ := h.node.Member("guest"); m.State == StateAway {
					t.Fatalf("run %d: %s lists the node as %s, want that it is not expected back", run, h.name, m.State)
				}
			}
		}
	})
}

func TestMembersAreCompleteAfterAwaitMembers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, _ := c.startThree()
		a.stop()
		a.start().node.AwaitMembers(t.Context())
		if got, want := a.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
