package secgossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/rpcauth"
)

// slowObserver needs 20 ms for each event, like an agent with busy handlers.
type slowObserver struct{ *recorder }

func (o slowObserver) UserEvent(e Event) {
	time.Sleep(20 * time.Millisecond)
	o.recorder.UserEvent(e)
}

// A host fails during a flood of events. A handler must remove it from a load balancer, so member-failed must not be dropped.
func TestHostThatFailsDuringAFloodOfEventsIsReported(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		b.settings = func(config *Config) { config.Observer = slowObserver{b.observations} }
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		client := c.client("memo", "event:*")
		for i := range 5000 {
			if i == 4500 {
				d.crash()
			}
			if err := client.fire(a, "tick", fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2 * time.Minute)
		if got := len(b.observations.receivedEvents()); got != 5000 {
			t.Errorf("b received %d events, want 5000", got)
		}
		if got := b.observations.memberEvents(); b.statuses() != "a alive, b alive, d failed" || !slices.Contains(got, "member-failed d") {
			t.Errorf("b sees %q and its observer received %q, want member-failed d", b.statuses(), got)
		}
	})
}

// The observer does not return. Membership must not wait for it, and dropped calls must be counted and logged.
func TestDroppedNoticesAreCountedAndLogged(t *testing.T) {
	var log strings.Builder
	n := newNotices(slog.New(slog.NewTextHandler(&log, nil)))
	for range maxEventNotices {
		n.events <- func() {}
	}
	calls := 0
	for range maxChangeNotices + 10 {
		n.addChange(func() { calls++ })
	}
	if got := n.droppedCount.Load(); got != 10 || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("%d calls are counted as dropped, want 10; the log is %q, want one line", got, &log)
	}
	n.runRemaining()
	if calls != maxChangeNotices {
		t.Errorf("the observer received %d member events, want %d", calls, maxChangeNotices)
	}
}

// blockedObserver does not return from the first event until the test ends.
type blockedObserver struct {
	*recorder
	release chan struct{}
}

func (o blockedObserver) UserEvent(Event) { <-o.release }

// A client asks for the handler results of an event that still waits for the observer. The answer must not be
// "no handler", so the agent must know the event.
func TestAcceptedEventIsReportedBeforeTheObserverIsReady(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, release := c.host("a"), make(chan struct{})
		var accepted []string
		a.settings = func(config *Config) {
			config.Observer = blockedObserver{a.observations, release}
			config.Inbox = testInbox{onAccepted: func(e Event) { accepted = append(accepted, string(e.Payload)) }}
		}
		a.start()
		client := c.client("memo", "event:*")
		for _, payload := range []string{"1", "2", "3"} {
			if err := client.fire(a, "deploy", payload); err != nil {
				t.Fatal(err)
			}
		}
		if want := []string{"1", "2", "3"}; !slices.Equal(accepted, want) {
			t.Errorf("the node has reported %q, want %q", accepted, want)
		}
		close(release)
	})
}

// The observer has already received member-failed for this member. So the eviction adds only member-evict.
func TestEvictionOfAFailedMemberReportsNoSecondFailure(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.crash()
		time.Sleep(time.Minute)
		a.revoke(VerbEvict, "d")
		c.settle()
		for _, h := range []*host{a, b} {
			got := slices.DeleteFunc(h.observations.memberEvents(), func(e string) bool { return e[len(e)-1] != 'd' })
			if want := []string{"member-join d", "member-failed d", "member-evict d"}; !slices.Equal(got, want) {
				t.Errorf("%s received %q, want %q", h.name, got, want)
			}
		}
	})
}

func TestObserverReceivesEveryEpochStep(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.rotate(a)
		d.stop()
		a.revoke(VerbEvict, "d")
		c.settle()
		want := []string{
			`install 2 by "a" for "operator"`, `use 2 by "a" for "operator"`, `remove 1 by "a" for "init"`,
			`install 3 by "a" for "revocation"`, `use 3 by "a" for "revocation"`, `remove 2 by "a" for "operator"`,
		}
		for _, h := range []*host{a, b} {
			if got := h.observations.epochEvents(); !slices.Equal(got, want) {
				t.Errorf("%s received %q, want %q", h.name, got, want)
			}
		}
		b.stop()
		b.observations.epochs = nil
		b.start().join(a)
		c.settle()
		if got := b.observations.epochEvents(); len(got) > 0 {
			t.Errorf("after a restart b received %q again", got)
		}
	})
}

// gatedObserver blocks in UserEvent until hold is closed.
type gatedObserver struct {
	*recorder
	hold chan struct{}
}

func (s gatedObserver) UserEvent(e Event) {
	<-s.hold
	s.recorder.UserEvent(e)
}

// Members do not send an accepted event again, so Close must deliver the queued events.
func TestAcceptedEventsAreDeliveredDuringClose(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, hold := c.host("a"), make(chan struct{})
		a.settings = func(config *Config) { config.Observer = gatedObserver{a.observations, hold} }
		a.start()
		memo := c.client("memo", "event:*")
		for i := range 10 {
			if err := memo.fire(a, "deploy", string(rune('0'+i))); err != nil {
				t.Fatal(err)
			}
		}
		time.AfterFunc(time.Second, func() { close(hold) })
		a.stop()
		if got := len(a.observations.names()); got != 10 {
			t.Errorf("%d of 10 events were delivered", got)
		}
	})
}

// watch polls the status of a member for d, and returns the sequence of its distinct statuses.
func (h *host) watch(name string, d time.Duration) (seen []Status) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, m := range h.node.Members() {
			if m.Name == name && (len(seen) == 0 || seen[len(seen)-1] != m.Status) {
				seen = append(seen, m.Status)
			}
		}
	}
	return seen
}

// awaitStatus reports whether a member reaches a status within 30 seconds.
func (h *host) awaitStatus(name string, want Status) bool {
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if m, ok := h.node.members.Get(name); ok && m.Status == want {
			return true
		}
	}
	return false
}

func TestMemberIsSuspectBeforeItFails(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.net.Host(d.addr.Addr()).Kill()
		if got, want := a.watch("d", 30*time.Second), []Status{StatusAlive, StatusSuspect, StatusFailed}; !slices.Equal(got, want) {
			t.Errorf("a sees d %q, want %q", got, want)
		}
		if got := b.node.Info()["gossip"]; got["members"] != "3" || got["failed"] != "1" || got["suspect"] != "0" {
			t.Errorf("b counts %s members, %s failed and %s suspect", got["members"], got["failed"], got["suspect"])
		}
	})
}

// A wrongly suspected member refutes the suspicion, and keeps receiving packets meanwhile.
func TestWronglySuspectedMemberBecomesAliveAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		c.net.Partition([]netip.Addr{d.addr.Addr()})
		if !a.awaitStatus("d", StatusSuspect) {
			t.Fatalf("a sees %q, and never that d is suspect", a.statuses())
		}
		if m, _ := a.node.members.Get("d"); len(a.node.members.Peers()) != 2 || m.Path == "" {
			t.Errorf("a talks to %d, and to d by %q", len(a.node.members.Peers()), m.Path)
		}
		c.net.Heal()
		if !a.awaitStatus("d", StatusAlive) {
			t.Errorf("a sees %q, and never that d is alive", a.statuses())
		}
		if got := slices.Index(a.observations.memberEvents(), "member-failed d"); got >= 0 {
			t.Error("a received member-failed for d")
		}
	})
}

func TestMemberIsLeavingUntilItHasLeft(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		if err := d.node.localRecord.Leave(); err != nil {
			t.Fatal(err)
		}
		if _, err := a.node.transport.Sync(t.Context(), memberlist.Address{Name: "d"}); err != nil {
			t.Fatal(err)
		}
		for _, h := range []*host{a, d} {
			if got, want := h.statuses(), "a alive, b alive, d leaving"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got, want := a.statuses(), "a alive, b alive, d left"; got != want {
			t.Errorf("a sees %q, want %q", got, want)
		}
	})
}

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
			rpcauth.WaitQuery: aboutOneEvent(), rpcauth.RootQuery: nil, rpcauth.RunsQuery: nil, rpcauth.ReportQuery: aboutDeploy(),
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
