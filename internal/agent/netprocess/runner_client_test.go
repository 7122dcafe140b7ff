package netprocess

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
)

// If the runner does not answer, Status returns the previous status after a short timeout.
func TestStatusOfASilentRunnerIsItsLastStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		r := newRunnerClient(link.New(a, link.Network))
		go io.Copy(io.Discard, b)
		last := &link.Report{Runs: 7}
		r.lastStatus.Store(last)
		if got, err := r.Status(); got != last || !errors.Is(err, link.ErrNoAnswer) {
			t.Errorf("got %+v and %v, want %+v and %v", got, err, last, link.ErrNoAnswer)
		}
		_ = r.link.Close()
		b.Close()
	})
}

func TestRecentStatusReadsFilesRarelyHoweverOftenItIsCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := net.Pipe()
		r, runner := newRunnerClient(link.New(a, link.Network)), link.New(b, link.Runner)
		defer r.link.Close()
		defer runner.Close()
		var changedKeys []string
		var problems []link.Problem
		go r.link.Serve()
		go runner.Serve(link.OnCall(nil, func(_ context.Context, request *link.StatusRequest) (link.Report, error) {
			if request.Scope != link.ScopeAll {
				return link.Report{Problems: problems}, nil
			}
			readme := link.UnusedFile{Record: new(secgossipv1.UnusedFile), MayBeIntended: true}
			return link.Report{Problems: problems, Restart: changedKeys, UnusedFiles: []link.UnusedFile{readme}}, nil
		}))
		expect := func(when string, wantKeys, wantProblems int) {
			t.Helper()
			if got := r.recentStatus(); len(got.Restart) != wantKeys || len(got.Problems) != wantProblems {
				t.Errorf("%s: got %+v, want %d changed keys and %d problems", when, got, wantKeys, wantProblems)
			}
		}
		expect("at first", 0, 0)
		changedKeys, problems = []string{"bind"}, []link.Problem{{What: "deploy failed"}}
		expect("right after a change", 0, 1)
		time.Sleep(warningCheckInterval + time.Second)
		expect("while only a harmless file is unused", 0, 1)
		time.Sleep(fileCheckInterval)
		expect("after the interval", 1, 1)
		changedKeys = nil
		expect("right after the repair", 1, 1)
		time.Sleep(warningCheckInterval + time.Second)
		expect("soon after the repair", 0, 1)
	})
}

// New tags make a reload wait for other members. Meanwhile the node must be able to call the runner.
func TestSlowReloadDelaysNoOtherMessage(t *testing.T) {
	a, b := net.Pipe()
	network, runner := link.New(a, link.Network), link.New(b, link.Runner)
	defer network.Close()
	defer runner.Close()
	p := serveRunner(network, func() {})
	p.reloadMu.Lock()
	defer p.reloadMu.Unlock()
	go runner.Serve(link.OnCall(nil, func(context.Context, *link.ReloadRequest) (*secgossipv1.ReloadResponse, error) { return nil, nil }))
	if _, err := link.Call(t.Context(), runner, 0, new(link.Reconfigure)); !errors.Is(err, link.ErrNoReply) {
		t.Fatalf("got %v, want a reload that blocks", err)
	}
	_, err := p.runner.Reload(t.Context())
	check(t, err)
}
