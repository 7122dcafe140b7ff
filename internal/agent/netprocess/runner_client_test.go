package netprocess

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"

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
