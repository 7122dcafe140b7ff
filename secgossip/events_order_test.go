package secgossip

import (
	"bytes"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// fireWithSkew fires an event of a client whose clock is ahead by the given time.
func (c *client) fireWithSkew(at *host, ahead time.Duration, ltime uint64) {
	c.c.t.Helper()
	now := time.Now().Add(ahead)
	raw := must(rpcauth.SignEvent(c.key, c.token, rpcauth.EventRequest{
		Cluster: c.c.root.Trust().Cluster(), Name: "deploy", LTime: ltime,
	}, now))(c.c.t)
	must(at.node.Fire(raw, c.publicKey()))(c.c.t)
}

// A new event gets a later Lamport time than all events that the node has seen. This also holds if an earlier
// client's clock was ahead, and after a restart.
func TestEventThatFollowsAnotherHasALaterTime(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		memo := c.client("memo", "event:*")
		first := uint64(time.Now().Add(time.Minute).UnixMilli())
		memo.fireWithSkew(a, time.Minute, 0)
		c.settle()
		follows := func(h *host, when string) {
			t.Helper()
			if got := rpcauth.LamportTime(time.Now(), h.node.EventTime()); got <= first || got > first+1 {
				t.Errorf("%s: what is fired at %s has the time %d, want the one after %d", when, h.name, got, first)
			}
		}
		follows(a, "at once")
		follows(b, "at once")
		// Check the state on disk, which is all that a crash would leave.
		body, err := b.stateFolder().Read(persist.ClocksFile, persist.MaxClocksFile)
		var saved persist.Times
		if err = errors.Join(err, cose.Unmarshal(body, &saved)); err != nil || saved.Event != first+1 {
			t.Errorf("b has kept %d (%v), want %d", saved.Event, err, first+1)
		}
		first = uint64(time.Now().Add(time.Minute).UnixMilli())
		memo.fireWithSkew(a, time.Minute, 0)
		a.stop() // before the periodic save
		a.start()
		follows(a, "after a restart")
		if got := a.node.Info()["gossip"]["event_time"]; got != strconv.FormatUint(first+1, 10) {
			t.Errorf("info shows %s, want %d", got, first+1)
		}
	})
}

// Threat C03: a malicious client cannot advance a Lamport clock by more than the tolerated clock skew.
func TestClientCannotMoveALamportClockFarAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		ahead := pki.Tolerance - time.Second
		c.client("memo", "event:*").fireWithSkew(a, ahead, uint64(time.Now().Add(ahead).UnixMilli())+rpcauth.MaxLamportAhead)
		if got, most := a.node.EventTime(), uint64(time.Now().Add(pki.Tolerance).UnixMilli())+1; got != most {
			t.Errorf("the clock of events shows %d, want %d", got, most)
		}
	})
}

// Hosts trust a Lamport time as soon as it is within the tolerated skew. The next event must then have a higher time.
func TestEventFollowsTheHighestLamportTimeThatAClientCanSign(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		highest := uint64(time.Now().Add(pki.Tolerance).UnixMilli()) + rpcauth.MaxLamportAhead
		c.client("memo", "event:*").fireWithSkew(a, pki.Tolerance, highest)
		time.Sleep(pki.Tolerance + time.Second)
		if got := rpcauth.LamportTime(time.Now(), a.node.EventTime()); got <= highest {
			t.Errorf("the next event has the time %d, want more than %d", got, highest)
		}
	})
}

func TestMembersAndQueriesMoveTheirClocks(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		for _, p := range a.node.roster.Peers() {
			if got, _ := strconv.ParseUint(a.node.Info()["gossip"]["member_time"], 10, 64); got <= p.Record.Sequence {
				t.Errorf("the clock of members shows %d, and %s has signed %d", got, p.Name, p.Record.Sequence)
			}
		}
		memo := c.client("memo", "query:*")
		raw, _, err := rpcauth.SignQuery(memo.key, memo.token, rpcauth.QueryRequest{
			Cluster: c.root.Trust().Cluster(), Name: "load", Timeout: time.Second, Origin: "a",
		}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		asked := uint64(time.Now().UnixMilli())
		must(a.node.Ask(raw, memo.publicKey()))(t).Discard()
		c.settle()
		for _, h := range []*host{a, b} {
			if got := h.node.QueryTime(); got != asked+1 {
				t.Errorf("%s: the clock of queries shows %d, want %d", h.name, got, asked+1)
			}
		}
	})
}

func TestSavedClocksOutOfBoundsAreRenamedAndLogged(t *testing.T) {
	for name, times := range map[string]persist.Times{
		"event time 18446744073709551615: 1 to ": {Event: math.MaxUint64, Query: 1, Member: 1},
		"query time 0: 1 to ":                    {Event: 1, Query: 0, Member: 1},
		"member time 9223372036854775808: 1 to ": {Event: 1, Query: 1, Member: math.MaxInt64 + 1},
	} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a := c.host("a")
			path := filepath.Join(a.state, persist.ClocksFile)
			if err := a.stateFolder().Write(persist.ClocksFile, must(cose.Marshal(times))(t)); err != nil {
				t.Fatal(err)
			}
			log := new(logBuffer)
			c.logger = slog.New(slog.NewTextHandler(log, nil))
			a.start()
			if got := lines(log, "renamed to .bad"); len(got) != 1 || !strings.Contains(got[0], name) {
				t.Errorf("it logs %q, want one line with %q", got, name)
			}
			if _, err := os.Stat(path + ".bad"); err != nil {
				t.Error(err)
			}
			if got := a.node.EventTime(); got != 1 {
				t.Errorf("the clock of events shows %d, want 1", got)
			}
		})
	}
}

func TestClocksOfAnotherClusterStayAsTheyAre(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		path := filepath.Join(a.state, persist.ClocksFile)
		if err := a.stateFolderOf(pki.ClusterID{1}).Write(persist.ClocksFile, must(cose.Marshal(persist.Times{Event: 2, Query: 2, Member: 2}))(t)); err != nil {
			t.Fatal(err)
		}
		before := must(os.ReadFile(path))(t)
		if err := a.node.clocks.Load(); !errors.Is(err, pki.ErrForeign) {
			t.Errorf("got %v, want %v", err, pki.ErrForeign)
		}
		a.stop()
		if got := must(os.ReadFile(path))(t); !bytes.Equal(got, before) {
			t.Error("they were overwritten")
		}
	})
}

// A host without a battery-backed clock starts with a slow clock, and corrects it later.
func TestLamportClocksOutlastAClockThatWasSetBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		c.client("memo", "event:*").fireWithSkew(a, 0, 0)
		before := a.node.EventTime()
		a.stop()
		ahead, _ := a.skewClock()
		const back = 4 * time.Minute // small enough that the certificate stays valid
		ahead.Store(-int64(back))
		a.start()
		if got, most := a.node.EventTime(), uint64(time.Now().Add(pki.Tolerance-back).UnixMilli())+1; got != most {
			t.Errorf("while the clock is behind events have the time %d, want %d", got, most)
		}
		ahead.Store(0)
		if got := a.node.EventTime(); got != before {
			t.Errorf("with the clock set they have the time %d, want %d", got, before)
		}
		if _, err := os.Stat(filepath.Join(a.state, persist.ClocksFile+".bad")); err == nil {
			t.Error("the clocks were renamed to .bad")
		}
	})
}

// numberedFiring fires events with the payloads 1, 2, 3 and so on.
type numberedFiring struct {
	operator *client
	fired    []string
}

func (f *numberedFiring) fire(at *host) {
	payload := strconv.Itoa(len(f.fired) + 1)
	f.operator.fireInOrder(at, "deploy", payload)
	f.fired = append(f.fired, "deploy:"+payload)
}

func (f *numberedFiring) wantOrder(t *testing.T, h *host) {
	t.Helper()
	if got := h.observations.names(); !slices.Equal(got, f.fired) {
		t.Errorf("%s received %q, want %q", h.name, got, f.fired)
	}
}

// Each run numbers its events from 1. With five runs, a random order is right in one of 120 cases.
func TestReturningHostKeepsTheOrderOfAllRunsOfTheFiringHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, _, d := c.startThree()
		f := numberedFiring{operator: c.client("alice", "event:*")}
		d.stop()
		for range 5 {
			f.fire(a)
			time.Sleep(time.Second)
			a.stop()
			a.start()
			c.settle()
		}
		d.start()
		time.Sleep(12 * time.Second)
		f.wantOrder(t, d)
	})
}

// Each outage is too short for a failure, so no stream repairs the loss before the new event arrives.
func TestNewEventWaitsForEventsThatWereLostInAnOutage(t *testing.T) {
	skipIfShort(t)
	for name, loseEvents := range map[string]func(f *numberedFiring, other, firing *host){
		"one event of another host":  func(f *numberedFiring, other, _ *host) { f.fire(other) },
		"two events of another host": func(f *numberedFiring, other, _ *host) { f.fire(other); f.fire(other) },
		"events of both hosts": func(f *numberedFiring, other, firing *host) {
			f.fire(other)
			time.Sleep(200 * time.Millisecond)
			f.fire(firing)
		},
		"an event of the previous run": func(f *numberedFiring, _, firing *host) {
			f.fire(firing)
			firing.crash()
			firing.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a, b, d := c.startThree()
				f := numberedFiring{operator: c.client("alice", "event:*")}
				c.isolate(d)
				loseEvents(&f, a, b)
				time.Sleep(time.Second)
				c.net.Heal()
				f.fire(b)
				time.Sleep(6 * time.Second)
				f.wantOrder(t, d)
			})
		})
	}
}

// The network swaps the first event of a run and the repetition of its predecessor.
func TestFirstEventOfARunWaitsForALatePredecessor(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		_, b, d := c.startThree()
		f := numberedFiring{operator: c.client("alice", "event:*")}
		f.fire(b)
		c.settle()
		for range 20 { // in most rounds, a stream repairs the loss first
			c.isolate(d)
			f.fire(b)
			b.crash()
			c.net.Heal()
			c.net.Hold()
			b.start()
			time.Sleep(500 * time.Millisecond)
			c.net.TakeHeld()
			f.fire(b)
			time.Sleep(10 * time.Millisecond)
			for _, datagram := range slices.Backward(c.net.TakeHeld()) {
				c.net.Inject(datagram)
				time.Sleep(10 * time.Millisecond)
			}
			c.net.Release()
			time.Sleep(6 * time.Second)
		}
		f.wantOrder(t, d)
	})
}

func TestCrashDoesNotSetTheLamportClockBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, alice := c.host("a").start(), c.client("alice", "event:*")
		ahead := uint64(time.Now().Add(time.Minute).UnixMilli())
		raw, _ := alice.signEvent("deploy", func(r *rpcauth.EventRequest) { r.LTime = ahead })
		must(a.node.Fire(raw, alice.publicKey()))(t)
		c.settle()
		a.crash()
		must(0, os.RemoveAll(filepath.Join(a.state, persist.ClocksFile)))(t) // the periodic write had not happened
		a.start()
		c.settle()
		if got := a.node.EventTime(); got <= ahead {
			t.Errorf("the next event gets the time %d, want more than %d", got, ahead)
		}
	})
}
