package netprocess

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/agent/audit"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/service"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// connectRunner returns a client for a runner that serves these functions.
func connectRunner(t *testing.T, functions ...link.Function) *runnerClient {
	a, b := net.Pipe()
	network, runner := link.New(a, link.Network), link.New(b, link.Runner)
	t.Cleanup(func() { network.Close(); runner.Close() })
	r := newRunnerClient(network)
	r.trust.trust = new(pki.Trust)
	go network.Serve(r.linkFunctions()...)
	go runner.Serve(functions...)
	return r
}

func wantDelivered(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestLeaveIsDeliveredWithTheLeaveMessageThatFollowedIt(t *testing.T) {
	states := map[string]secgossip.State{"left": secgossip.StateGone, "stopped": secgossip.StateAway}
	members := []secgossip.Member{
		{Name: "left", State: secgossip.StateAway}, {Name: "stopped", State: secgossip.StateAway},
	}
	markGoneMembers(members, func(name string) (secgossip.Member, bool) {
		return secgossip.Member{State: states[name]}, true
	})
	for _, m := range members {
		if m.State != states[m.Name] {
			t.Errorf("%s has the state %q, want %q", m.Name, m.State, states[m.Name])
		}
	}
}

// Streams receive an event with the Coalesce flag when its batch is due, and other events immediately.
func TestStreamsReceiveCoalescedEventsAfterAQuietSecond(t *testing.T) {
	public, err := newHome(t).Node().LoadPublic("", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		go io.Copy(io.Discard, theirs)
		l := link.New(ours, link.Network)
		log, err := audit.Open(audit.Config{Dir: t.TempDir()})
		check(t, err)
		audits := &auditor{log: log, counts: make(map[budget]recordCount)}
		o := &observer{audits: audits, runner: newRunnerClient(l), hub: service.NewHub(), logger: slog.New(slog.DiscardHandler)}
		o.runner.trust.trust = public.Trust
		o.startCoalescing()
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { o.events.DeliverBatches(ctx) })
		s, _ := o.hub.Subscribe(nil, false)
		told := func() (names []string) {
			synctest.Wait()
			records, _ := s.Take()
			for _, r := range records {
				names = append(names, r.GetUser().GetName())
			}
			return names
		}
		for i, name := range []string{"now", "deploy", "deploy"} {
			o.UserEvent(secgossip.Event{
				Name: name, LTime: uint64(i + 1), Coalesce: name == "deploy", Issued: time.Now(), Expires: time.Now().Add(time.Minute), Raw: []byte("raw"),
			})
		}
		wantDelivered(t, told(), "now")
		time.Sleep(time.Second)
		wantDelivered(t, told(), "deploy")
		if got := o.coalescedEvents.Load(); got != 1 {
			t.Errorf("%d events are counted as left out, want 1", got)
		}
		// No event overtakes a pending event.
		for name, age := range map[string]time.Duration{"deploy": 0, "reload": 0, "restart": time.Minute} {
			o.UserEvent(secgossip.Event{Name: "deploy", Coalesce: true, Expires: time.Now().Add(time.Minute), Raw: []byte("raw")})
			o.UserEvent(secgossip.Event{Name: name, Issued: time.Now().Add(-age), Expires: time.Now().Add(time.Minute), Raw: []byte("raw")})
			wantDelivered(t, told(), "deploy", name)
		}
		cancel()
		running.Wait()
		_ = l.Close()
		theirs.Close()
	})
}
