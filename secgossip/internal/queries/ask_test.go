package queries

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestAskTakesAQueryOnceFromItsClientAtItsOrigin(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, _ *node) {
		raw := l.sign(1, a, nil)
		if _, err := a.Ask(raw, clientKey(2)); !errors.Is(err, persist.ErrNotYours) || strings.Contains(err.Error(), "event") {
			t.Errorf("another client's: got %v, want ErrNotYours", err)
		}
		if _, err := b.Ask(raw, clientKey(1)); !errors.Is(err, ErrOrigin) {
			t.Errorf("another node's: got %v, want ErrOrigin", err)
		}
		if _, err := a.Ask(raw, clientKey(1)); err != nil {
			t.Errorf("its own: %v", err)
		}
		if _, err := a.Ask(raw, clientKey(1)); !errors.Is(err, persist.ErrDuplicate) {
			t.Errorf("again: got %v, want ErrDuplicate", err)
		}
		time.Sleep(time.Minute) // now only the journal remembers the query
		if _, err := a.Ask(raw, clientKey(1)); !errors.Is(err, persist.ErrDuplicate) {
			t.Errorf("a minute later: got %v, want ErrDuplicate", err)
		}
		old := l.sign(1, a, func(q *Query) { q.Issued = q.Issued.Add(-time.Hour) })
		if _, err := a.Ask(old, clientKey(1)); !errors.Is(err, persist.ErrStale) {
			t.Errorf("from before the journal: got %v, want ErrStale", err)
		}
	})
}

func TestTheFirstAnswerCounts(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, d *node) {
		answerWith("yes", a)
		// b answers late, so that the query is still open after all replies of d.
		b.answer = func(q Query) {
			time.Sleep(time.Second)
			_ = b.Answer(q.ID, []byte("yes"))
		}
		d.answer = func(q Query) {
			if err := d.Answer(q.ID, []byte("first")); err != nil {
				t.Errorf("the first: %v", err)
			}
			for _, again := range []error{d.Answer(q.ID, []byte("second")), d.NoAnswer(q.ID)} {
				if !errors.Is(again, ErrNoQuery) {
					t.Errorf("another one: got %v, want ErrNoQuery", again)
				}
			}
			// A compromised node signs contradictory replies.
			d.mu.Lock()
			h := d.acceptedQueries[q.ID]
			d.mu.Unlock()
			d.sendOwnReply(h, reply.Reply{Kind: reply.Answer, Payload: []byte("second")})
			d.sendOwnReply(h, reply.Reply{Kind: reply.Nothing})
		}
		want := []string{"a acks", "a answers yes", "b acks", "b answers yes", "d acks", "d answers first"}
		if got := replies(l.ask(t, a, nil)); !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// A duplicate call of Ask must not end the running query.
func TestQueryThatIsAskedAgainStillGetsItsReplies(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, d *node) {
		for _, n := range []*node{a, b, d} {
			n.answer = func(q Query) {
				time.Sleep(time.Second)
				_ = n.Answer(q.ID, []byte("yes"))
			}
		}
		raw := l.sign(1, a, nil)
		asked, err := a.Ask(raw, clientKey(1))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Ask(raw, clientKey(1)); !errors.Is(err, persist.ErrDuplicate) {
			t.Errorf("again: got %v, want ErrDuplicate", err)
		}
		want := []string{"a acks", "a answers yes", "b acks", "b answers yes", "d acks", "d answers yes"}
		if got := replies(asked); !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// Threat C10: ended queries are remembered to confirm resent replies, but their number is limited.
func TestEndedQueriesAreBounded(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, _, _ *node) {
		for range 2 * maxTrackedQueries {
			asked := l.ask(t, a, nil)
			asked.Discard()
		}
		if _, asked := a.queryCounts(); asked > maxTrackedQueries+1 {
			t.Errorf("%d queries are remembered, want %d and the latest at most", asked, maxTrackedQueries)
		}
	})
}

func TestTooLargeAQueryIsRefused(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, _, _ *node) {
		short := l.sign(1, a, nil)
		long := append(slices.Clone(short), make([]byte, wire.MaxQueryRaw)...)
		l.mu.Lock()
		l.validQueries[string(long)] = l.validQueries[string(short)]
		l.mu.Unlock()
		if _, err := a.Ask(long, clientKey(1)); !errors.Is(err, persist.ErrTooLarge) {
			t.Errorf("got %v, want ErrTooLarge", err)
		}
	})
}

// Two members may deliver the same reply concurrently, so that both copies pass the duplicate check. The
// stored reply must also not share memory with its packet.
func TestAReplyIsTakenOnceAndKept(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, d *node) {
		l.cut(b, true)
		l.cut(d, true)
		asked := l.ask(t, a, func(q *Query) { q.Nodes = []string{"b"} })
		said := reply.Reply{Query: asked.Query.ID, Node: "b", Kind: reply.Ack}
		raw, err := reply.Sign(b.key, pki.ClusterID{}, said)
		if err != nil {
			t.Fatal(err)
		}
		packet := slices.Clone(raw)
		if err := a.ReceiveReply(b.peer, packet); err != nil {
			t.Fatal(err)
		}
		clear(packet)
		if err := asked.collectReply(said, Reply{}); err != nil {
			t.Fatal(err)
		}
		if got := len(asked.replies); got != 1 {
			t.Errorf("%d replies wait for the client, want 1", got)
		}
		if got, _ := asked.Next(t.Context()); !got.Ack || !slices.Equal(got.Raw, raw) {
			t.Errorf("the client reads %x, want %x", got.Raw, raw)
		}
	})
}

// Unread replies are limited in size. An answer that does not fit is resent until the client has read enough.
func TestUnreadAnswersAreBounded(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, d *node) {
		answerWith(strings.Repeat("x", reply.MaxPayload), a, b, d)
		unread := func(more int) int {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.pendingBytes += more
			return a.pendingBytes
		}
		unread(maxPendingBytes - reply.MaxPayload)
		asked := l.ask(t, a, func(q *Query) { q.Timeout = time.Minute })
		time.Sleep(5 * time.Second)
		if got := unread(0); got > maxPendingBytes {
			t.Errorf("%d bytes wait, %d are the most", got, maxPendingBytes)
		}
		if len(asked.replies) != 3 {
			t.Errorf("%d replies wait, want the three acks", len(asked.replies))
		}
		unread(reply.MaxPayload - maxPendingBytes) // simulates a client that reads replies
		want := []string{"a acks", "a answers xxxxxxxxxx", "b acks", "b answers xxxxxxxxxx", "d acks", "d answers xxxxxxxxxx"}
		if got := replies(asked); !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		if got := unread(0); got != 0 {
			t.Errorf("%d bytes wait, and everything was read", got)
		}
	})
}

// Threat C10: the number of open queries is limited across all clients.
func TestOpenQueriesAreBounded(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, _, _ *node) {
		for i := range maxOpenQueries {
			client := byte(1 + i%2)
			if _, err := a.Ask(l.sign(client, a, nil), clientKey(client)); err != nil {
				t.Fatalf("query %d of %d: %v", i+1, maxOpenQueries, err)
			}
		}
		if _, err := a.Ask(l.sign(3, a, nil), clientKey(3)); !errors.Is(err, persist.ErrBusy) {
			t.Errorf("one more than %d: got %v, want ErrBusy", maxOpenQueries, err)
		}
		time.Sleep(time.Minute)
		if heard, asked := a.queryCounts(); heard+asked != 0 {
			t.Errorf("%d and %d are remembered a minute later", heard, asked)
		}
	})
}

// Threat C10: one client can use only its share of the open queries.
func TestOneClientCannotUseAllQuerySlots(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, _, _ *node) {
		for i := range maxOpenPerClient + 1 {
			_, err := a.Ask(l.sign(1, a, nil), clientKey(1))
			if busy := errors.Is(err, persist.ErrBusy); busy != (i == maxOpenPerClient) {
				t.Errorf("query %d: got %v", i, err)
			}
		}
		if _, err := a.Ask(l.sign(2, a, nil), clientKey(2)); err != nil {
			t.Errorf("another client: %v", err)
		}
		time.Sleep(time.Minute)
		if _, err := a.Ask(l.sign(1, a, nil), clientKey(1)); err != nil {
			t.Errorf("later: %v", err)
		}
	})
}

func TestRevokedNodeCannotReply(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, l *lab, a, b, d *node) {
		answerWith("yes", a, b, d)
		l.revoke("d", true)
		want := []string{"a acks", "a answers yes", "b acks", "b answers yes", "d is missing"}
		if got := replies(l.ask(t, a, nil)); !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// As in Serf, the timeout is 16 gossip intervals times the number of digits of the cluster size.
func TestTimeoutGrowsWithTheDigitsOfTheSize(t *testing.T) {
	for members, want := range map[int]time.Duration{
		1: 3200 * time.Millisecond, 9: 3200 * time.Millisecond, 10: 6400 * time.Millisecond, 99: 6400 * time.Millisecond, 100: 9600 * time.Millisecond,
	} {
		if got := defaultTimeout(200*time.Millisecond, members); got != want {
			t.Errorf("%d members: got %v, want %v", members, got, want)
		}
	}
}
