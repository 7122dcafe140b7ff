package secgossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// signQuery signs a query whose origin is the given host.
func (c *client) signQuery(at *host, name string, change func(*rpcauth.QueryRequest)) []byte {
	c.c.t.Helper()
	req := rpcauth.QueryRequest{
		Cluster: c.c.root.Trust().Cluster(), Name: name, Timeout: at.node.QueryTimeout(), Ack: true, Origin: at.identity.Name,
	}
	if change != nil {
		change(&req)
	}
	raw, _, err := rpcauth.SignQuery(c.key, c.token, req, time.Now())
	if err != nil {
		c.c.t.Fatal(err)
	}
	return raw
}

// queryOutcome holds the sorted results of a query.
type queryOutcome struct {
	acks, answers, noAnswers, missingNodes []string
	duration                               time.Duration
}

func (o queryOutcome) String() string {
	return fmt.Sprintf("acks %v, answers %v, nothing %v, missing %v", o.acks, o.answers, o.noAnswers, o.missingNodes)
}

// ask submits a query at a host and waits until it ends.
func (c *client) ask(at *host, name string, change func(*rpcauth.QueryRequest)) queryOutcome {
	c.c.t.Helper()
	begin := time.Now()
	asked, err := at.node.Ask(c.signQuery(at, name, change), c.publicKey())
	if err != nil {
		c.c.t.Fatal(err)
	}
	return collect(asked, begin)
}

func collect(asked *PendingQuery, begin time.Time) queryOutcome {
	var o queryOutcome
	for {
		r, ok := asked.Next(context.Background())
		switch {
		case !ok:
			for _, list := range [][]string{o.acks, o.answers, o.noAnswers} {
				slices.Sort(list)
			}
			o.missingNodes, o.duration = asked.Missing(), time.Since(begin)
			return o
		case r.Ack:
			o.acks = append(o.acks, r.Node)
		case r.Answer:
			o.answers = append(o.answers, r.Node+":"+string(r.Payload))
		default:
			o.noAnswers = append(o.noAnswers, r.Node)
		}
	}
}

// A member that joins later would only reject the expired query.
func TestExpiredQueryIsNotSentToLaterMembers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		client := c.client("memo", "query:*")
		for i := range 5 {
			client.ask(a, fmt.Sprintf("load-%d", i), func(r *rpcauth.QueryRequest) { r.Ack, r.Timeout = false, time.Second })
		}
		c.settle()
		if got := a.node.Info()["gossip"]["query_queue"]; got != "0" {
			t.Errorf("%s queries wait for members after their deadline, want none", got)
		}
		b := c.host("b").start().join(a)
		time.Sleep(10 * time.Second)
		if got := b.node.queries.Counters()["queries_refused"]; got != 0 {
			t.Errorf("b was sent %d queries that had expired, want none", got)
		}
	})
}

// answerQueries makes the hosts answer every query with the result of f. For "", they call NoAnswer.
func answerQueries(f func(h *host, q Query) string, hosts ...*host) {
	for _, h := range hosts {
		h.observations.answer = func(q Query) {
			if text := f(h, q); text != "" {
				h.node.Answer(q.ID, []byte(text))
			} else {
				h.node.NoAnswer(q.ID)
			}
		}
	}
}

// spreadQuery sends arbitrary bytes to all members as a gossiped query.
func (h *host) spreadQuery(raw []byte) {
	h.c.t.Helper()
	payload := must(wire.BatchQueries.Append(nil, [][]byte{raw}))(h.c.t)
	for _, peer := range h.node.members.Peers() {
		if err := h.node.transport.Send(peer, wire.PacketQueries, payload); err != nil {
			h.c.t.Fatal(err)
		}
	}
}

func answerWithName(h *host, q Query) string {
	return h.name + " says " + q.Name + " " + string(q.Payload)
}

func TestEveryNodeAnswersAQuery(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b, d)
		got := c.client("memo", "query:load").ask(b, "load", func(r *rpcauth.QueryRequest) { r.Payload = []byte("1m") })
		if want := "acks [a b d], answers [a:a says load 1m b:b says load 1m d:d says load 1m], nothing [], missing []"; got.String() != want {
			t.Errorf("got  %v\nwant %s", got, want)
		}
		// Unlike in Serf, a query ends as soon as all nodes have answered.
		if got.duration >= b.node.QueryTimeout() {
			t.Errorf("it took %v although all had answered", got.duration)
		}
		if q := d.observations.receivedQueries()[0]; q.Principal != "memo" || q.Origin != "b" {
			t.Errorf("d reports the client %q and the origin %q", q.Principal, q.Origin)
		}
	})
}

func TestWithoutAckNobodyAcknowledges(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b, d)
		got := c.client("memo", "query:*").ask(a, "load", func(r *rpcauth.QueryRequest) { r.Ack = false })
		if len(got.acks) != 0 || len(got.answers) != 3 || len(got.missingNodes) != 0 {
			t.Errorf("got %v", got)
		}
	})
}

func TestQueryIsDeliveredOnlyWhereItsFiltersMatch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		a.start("role", "web", "zone", "eu-1")
		b.start("role", "web2").join(a)
		d.start("role", "web", "zone", "us-1").join(a)
		c.settle()
		answerQueries(answerWithName, a, b, d)
		client := c.client("memo", "query:*")
		for _, test := range []struct {
			change func(*rpcauth.QueryRequest)
			acks   string
		}{
			{func(r *rpcauth.QueryRequest) { r.Tags = []rpcauth.TagFilter{{Tag: "role", Expr: "web"}} }, "[a d]"},
			{func(r *rpcauth.QueryRequest) {
				r.Tags = []rpcauth.TagFilter{{Tag: "role", Expr: "web"}, {Tag: "zone", Expr: "eu.*"}}
			}, "[a]"},
			{func(r *rpcauth.QueryRequest) { r.Nodes = []string{"b", "d"} }, "[b d]"},
			{func(r *rpcauth.QueryRequest) {
				r.Nodes, r.Tags = []string{"b", "d"}, []rpcauth.TagFilter{{Tag: "role", Expr: "web"}}
			}, "[d]"},
			{func(r *rpcauth.QueryRequest) { r.Tags = []rpcauth.TagFilter{{Tag: "role", Expr: "db"}} }, "[]"},
		} {
			for _, h := range []*host{a, b, d} {
				h.observations.clearQueries()
			}
			if got := client.ask(b, "load", test.change); fmt.Sprint(got.acks) != test.acks || len(got.missingNodes) > 0 || len(got.answers) != len(got.acks) {
				t.Errorf("got %v, want the acks of %s", got, test.acks)
			}
			c.settle()
			var told []string
			for _, h := range []*host{a, b, d} {
				if len(h.observations.receivedQueries()) > 0 {
					told = append(told, h.name)
				}
			}
			if fmt.Sprint(told) != test.acks {
				t.Errorf("%v received it, want %s", told, test.acks)
			}
		}
	})
}

// The query does not wait for a named node that is not alive, but reports it as missing.
func TestANodeThatWasNamedAndIsNotAliveIsMissing(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b)
		d.crash()
		time.Sleep(time.Minute)
		got := c.client("memo", "query:*").ask(a, "load", func(r *rpcauth.QueryRequest) { r.Nodes = []string{"b", "d", "nobody"} })
		if want := "acks [b], answers [b:b says load ], nothing [], missing [d nobody]"; got.String() != want || got.duration >= a.node.QueryTimeout() {
			t.Errorf("got %v after %v, want %s at once", got, got.duration, want)
		}
	})
}

func TestNodeWithoutAnAnswerDoesNotDelayAQuery(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a)
		answerQueries(func(*host, Query) string { return "" }, b, d)
		got := c.client("memo", "query:*").ask(a, "load", nil)
		if want := "acks [a b d], answers [a:a says load ], nothing [b d], missing []"; got.String() != want || got.duration >= a.node.QueryTimeout() {
			t.Errorf("got %v after %v, want %s at once", got, got.duration, want)
		}
	})
}

func TestASilentNodeIsNamedAtTheDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b)
		d.crash() // the failure is not detected yet
		got := c.client("memo", "query:*").ask(a, "load", nil)
		if want := "acks [a b], answers [a:a says load  b:b says load ], nothing [], missing [d]"; got.String() != want {
			t.Errorf("got  %v\nwant %s", got, want)
		}
		if timeout := a.node.QueryTimeout(); got.duration != timeout {
			t.Errorf("it took %v, want %v", got.duration, timeout)
		}
	})
}

func TestReachabilityNeedsNothingButAcks(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		got := c.client("memo", "query:_ping").ask(a, rpcauth.PingQuery, nil)
		if want := "acks [a b d], answers [], nothing [], missing []"; got.String() != want || got.duration >= a.node.QueryTimeout() {
			t.Errorf("got %v after %v, want %s at once", got, got.duration, want)
		}
		if n := len(a.observations.receivedQueries()) + len(b.observations.receivedQueries()) + len(d.observations.receivedQueries()); n != 0 {
			t.Errorf("handlers received %d queries that are none for them", n)
		}
	})
}

// As in Serf, the timeout is 16 gossip intervals of 200 ms times the number of digits of the cluster size.
func TestDefaultQueryTimeoutMatchesSerf(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		if got, want := a.node.QueryTimeout(), 3200*time.Millisecond; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestALongAnswerComesWhole(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		sizes := map[string]int{"a": 1 << 20, "b": 1 << 20, "d": 2000}
		answerQueries(func(h *host, q Query) string { return strings.Repeat(h.name, sizes[h.name]) }, a, b, d)
		client := c.client("ops", "query:*")
		got := client.ask(a, "logs", nil)
		if len(got.answers) != 3 || len(got.missingNodes) != 0 {
			t.Fatalf("%d answers, missing %v", len(got.answers), got.missingNodes)
		}
		for _, answer := range got.answers {
			if name, text, _ := strings.Cut(answer, ":"); text != strings.Repeat(name, sizes[name]) {
				t.Errorf("%d bytes of %s are not its answer", len(text), name)
			}
		}
		if err := a.node.Answer(QueryID{}, make([]byte, 1<<20+1)); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a longer one: got %v, want ErrTooLarge", err)
		}
	})
}

func TestTwoQueriesAtOnceDoNotMix(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b, d)
		one, two := c.client("memo", "query:*"), c.client("ops", "query:*")
		begin := time.Now()
		named := func(payload string) func(*rpcauth.QueryRequest) {
			return func(r *rpcauth.QueryRequest) { r.Payload = []byte(payload) }
		}
		first := must(a.node.Ask(one.signQuery(a, "load", named("1")), one.publicKey()))(t)
		second := must(a.node.Ask(one.signQuery(a, "load", named("2")), one.publicKey()))(t)
		third := must(b.node.Ask(two.signQuery(b, "load", named("3")), two.publicKey()))(t)
		for number, asked := range map[string]*PendingQuery{"1": first, "2": second, "3": third} {
			got := collect(asked, begin)
			want := fmt.Sprintf("[a:a says load %s b:b says load %s d:d says load %s]", number, number, number)
			if fmt.Sprint(got.answers) != want {
				t.Errorf("query %s: got %v, want %s", number, got.answers, want)
			}
		}
	})
}

func TestAReplyAfterTheDeadlineIsCountedAsLate(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b)
		d.observations.answer = func(q Query) {
			c.net.SetDelay(100*time.Millisecond, 100*time.Millisecond)
			time.AfterFunc(time.Until(q.Deadline)-10*time.Millisecond, func() { d.node.Answer(q.ID, []byte("late")) })
		}
		got := c.client("memo", "query:*").ask(a, "load", nil)
		if len(got.answers) != 2 || len(got.missingNodes) != 0 { // the ack of d arrived in time
			t.Errorf("got %v", got)
		}
		c.settle()
		if late := a.node.queries.Counters()["replies_late"]; late != 1 {
			t.Errorf("%d replies were late, want 1", late)
		}
	})
}

// Threat K03, C04: a compromised member injects invalid queries into gossip. No other node may deliver them.
func TestMemberCannotMakeOthersAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		limited := c.client("memo", "query:mem*")
		foreign := newCluster(t, "demo")
		defer foreign.net.Close()
		genuine := limited.signQuery(a, "memresponse", nil)
		altered := bytes.Clone(genuine)
		altered[len(altered)-80] ^= 1
		signed := func(key *client, label string) []byte {
			message := must(cose.Parse(genuine))(t)
			return must(cose.Sign(key.key, cose.Context(label, c.root.Trust().Cluster()), message.Payload))(t)
		}
		for name, raw := range map[string][]byte{
			"outside the grant":           limited.signQuery(a, "deploy", nil),
			"one bit altered":             altered,
			"client of another cluster":   foreignQuery(foreign),
			"token of another client":     signed(c.client("thief", "members:read"), "secgossip/1 query"),
			"an event's signature":        signed(limited, "secgossip/1 event"),
			"an event":                    c.client("memo", "admin").sign("memresponse", "x"),
			"not a query":                 []byte("memresponse"),
			"a query with a byte after":   append(bytes.Clone(genuine), 0),
			"a query without its end":     genuine[:len(genuine)-1],
			"a ping outside of the grant": limited.signQuery(a, rpcauth.PingQuery, nil),
		} {
			before := b.node.queries.Counters()["queries_refused"]
			a.spreadQuery(raw)
			c.settle()
			for _, h := range []*host{b, d} {
				if len(h.observations.receivedQueries()) > 0 || len(h.observations.names()) > 0 {
					t.Errorf("%s: %s received it", name, h.name)
				}
			}
			if b.node.queries.Counters()["queries_refused"] == before {
				t.Errorf("%s: b did not count a refusal", name)
			}
		}
	})
}

func foreignQuery(c *cluster) []byte {
	client := c.client("memo", "query:*")
	raw, _, err := rpcauth.SignQuery(client.key, client.token, rpcauth.QueryRequest{
		Cluster: c.root.Trust().Cluster(), Name: "memresponse", Timeout: time.Second, Origin: "a",
	}, time.Now())
	if err != nil {
		c.t.Fatal(err)
	}
	return raw
}

// Threat C05: a member replays a genuine query at once, after its deadline, and after a restart of the
// receiver.
func TestGenuineQueryIsAnsweredOnceForEver(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		raw := c.client("memo", "query:*").signQuery(a, "load", nil)
		again := func() {
			for range 20 {
				a.spreadQuery(raw)
			}
			c.settle()
		}
		again()
		again()
		time.Sleep(10 * time.Second) // past the deadline, but still valid within the clock tolerance
		again()
		b.crash()
		b.start().join(a)
		c.settle()
		again()
		time.Sleep(5 * time.Minute)
		again()
		if n := len(b.observations.receivedQueries()); n != 1 {
			t.Errorf("b received it %d times, want once", n)
		}
	})
}

// Threat C05: a member withholds a query until it has expired.
func TestWithheldQueryIsRejectedAfterItExpires(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		raw := c.client("memo", "query:*").signQuery(a, "load", nil)
		time.Sleep(a.node.QueryTimeout() + pki.Tolerance)
		a.spreadQuery(raw)
		c.settle()
		if n := len(b.observations.receivedQueries()) + len(d.observations.receivedQueries()); n != 0 {
			t.Errorf("it was delivered %d times", n)
		}
		client := c.client("memo", "query:*")
		if _, err := a.node.Ask(raw, client.publicKey()); !errors.Is(err, rpcauth.ErrExpired) {
			t.Errorf("submitted by a client: got %v, want ErrExpired", err)
		}
	})
}

// Threat K03: a compromised member cannot forge the reply of another node, by packet or by stream. It also
// cannot reply to a query that is not addressed to it.
func TestNobodyCanReplyForAnother(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a, b)
		client := c.client("memo", "query:*")
		begin := time.Now()
		asked := must(a.node.Ask(client.signQuery(a, "load", func(r *rpcauth.QueryRequest) { r.Nodes, r.Relay = []string{"d"}, 1 }), client.publicKey()))(t)
		time.Sleep(200 * time.Millisecond)
		sign := func(key *host, query QueryID, node string, label bool) []byte {
			cluster := c.root.Trust().Cluster()
			if label {
				cluster[0] ^= 1
			}
			return must(reply.Sign(key.identity.Signing, cluster, reply.Reply{Query: query, Node: node, Kind: reply.Answer, Payload: []byte("lie")}))(t)
		}
		id := asked.Query.ID
		for name, raw := range map[string][]byte{
			"d's answer, signed by b":      sign(b, id, "d", false),
			"b's own, who was not asked":   sign(b, id, "b", false),
			"a node nobody knows":          sign(b, id, "x", false),
			"to a query that nobody asked": sign(d, QueryID{1}, "d", false),
			"d's, for another cluster":     sign(d, id, "d", true),
			"no reply":                     []byte("x"),
		} {
			before := a.node.queries.Counters()["replies_refused"]
			payload := must(wire.BatchReplies.Append(nil, [][]byte{raw}))(t)
			if err := b.node.transport.Send(b.peer(a), wire.PacketReplies, payload); err != nil {
				t.Fatal(err)
			}
			if err := b.node.requests.SendReply(t.Context(), b.peer(a), raw); err == nil {
				t.Errorf("%s: taken by stream", name)
			}
			time.Sleep(20 * time.Millisecond)
			if got := a.node.queries.Counters()["replies_refused"] - before; got != 2 {
				t.Errorf("%s: refused %d times, want by packet and by stream", name, got)
			}
		}
		d.node.Answer(id, []byte("truth"))
		if got := collect(asked, begin); fmt.Sprint(got.answers) != "[d:truth]" {
			t.Errorf("got %v", got)
		}
	})
}

func (h *host) peer(of *host) *guard.Peer { return h.node.roster.Get(of.identity.Name) }

func TestAskRefusesAWrongClientOrOrigin(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		client, other := c.client("memo", "query:*"), c.client("other", "query:*")
		raw := client.signQuery(a, "load", nil)
		if _, err := a.node.Ask(raw, other.publicKey()); !errors.Is(err, ErrNotYours) || strings.Contains(err.Error(), "event") {
			t.Errorf("another client's: got %v, want ErrNotYours", err)
		}
		if _, err := b.node.Ask(raw, client.publicKey()); !errors.Is(err, ErrOrigin) {
			t.Errorf("another node's: got %v, want ErrOrigin", err)
		}
		if _, err := a.node.Ask(raw, client.publicKey()); err != nil {
			t.Errorf("its own: %v", err)
		}
		if _, err := a.node.Ask(raw, client.publicKey()); !errors.Is(err, ErrDuplicate) {
			t.Errorf("again: got %v, want ErrDuplicate", err)
		}
	})
}

// The "running" reply of b is lost, and is resent after the answer of b. The query must still wait for d.
func TestLateReasonOfAHostDoesNotEndAQuery(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		answerQueries(answerWithName, a)
		client := c.client("memo", "query:*")
		asked := must(a.node.Ask(client.signQuery(a, "load", func(r *rpcauth.QueryRequest) { r.Timeout = 10 * time.Second }), client.publicKey()))(t)
		time.Sleep(100 * time.Millisecond)
		if len(b.observations.receivedQueries()) != 1 || len(d.observations.receivedQueries()) != 1 {
			t.Fatal("the query has not arrived")
		}
		id := b.observations.receivedQueries()[0].ID
		c.net.Partition([]netip.Addr{b.addr.Addr()})
		if err := b.node.DelayQuery(id, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		c.net.Heal()
		if err := b.node.Answer(id, []byte("b")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if err := d.node.Answer(id, []byte("d")); err != nil {
			t.Error(err)
		}
		var answers []string
		for {
			r, ok := asked.Next(context.Background())
			if !ok {
				break
			}
			if r.Answer {
				answers = append(answers, r.Node)
			}
		}
		slices.Sort(answers)
		if !slices.Equal(answers, []string{"a", "b", "d"}) {
			t.Errorf("answers of %q, and no answer of %v; want a, b and d", answers, asked.Unanswered())
		}
	})
}

// memberlist's queue drops items of equal length under load, so queries use a separate queue. All queries of
// a burst must reach every node.
func TestBurstOfQueriesReachesEverybody(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all, somebody := c.startHosts(30), c.client("memo", "query:*")
		const burst = 20
		for i := range burst {
			if _, err := all[0].node.Ask(somebody.signQuery(all[0], fmt.Sprintf("load%02d", i), nil), somebody.publicKey()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		for _, h := range all {
			if got := len(h.observations.receivedQueries()); got != burst {
				t.Errorf("%s got %d queries, want %d", h.name, got, burst)
			}
		}
	})
}
