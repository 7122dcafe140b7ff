package runner

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

// newReloadableNetwork returns a started agent whose next reload adds a handler with this program.
func newReloadableNetwork(t *testing.T, program string) *fakeNetwork {
	t.Helper()
	needConfinement(t)
	h := newFakeNetwork(t)
	h.runner.rereadSettings = func() (settings.Settings, error) {
		return loopback.Settings("event-handler=member-failed="+program, "rpc-addr=127.0.0.1:1", "leave-on-terminate=true"), nil
	}
	check(t, h.Send(new(link.ReadyNotice)))
	return h
}

func TestReloadThatEitherProcessRefusesChangesNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	for program, refusal := range map[string]error{"/bin/true": errors.New("it is of another node"), "/no/such/program": nil} {
		h := newReloadableNetwork(t, program)
		h.reconfigure = func(_ context.Context, m *link.Reconfigure) (link.SettingKeys, error) {
			if got, err := settings.DecodeFromRunner(m.Settings); err != nil || len(got.Handlers) > 0 || len(m.Certificate) == 0 || !m.IsDryRun {
				t.Errorf("got %+v and %v, want a dry run with a certificate and without handlers", m, err)
			}
			return nil, refusal
		}
		want := cmp.Or(refusal, errors.New(program)).Error()
		if _, err := callRunner(t, h, new(link.ReloadRequest)); err == nil || !strings.Contains(err.Error(), ErrUnchanged.Error()) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q and %q", err, ErrUnchanged, want)
		}
		if got := len(h.runner.engine.Stats()); got != 0 {
			t.Errorf("there are %d handlers, want none", got)
		}
	}
}

func TestReloadThatBothProcessesAcceptIsUsedByBoth(t *testing.T) {
	h := newReloadableNetwork(t, "/bin/true")
	h.reconfigure = func(_ context.Context, m *link.Reconfigure) (link.SettingKeys, error) {
		if m.IsDryRun {
			return nil, os.RemoveAll(filepath.Join(string(h.runner.home), "client")) // a private path disappears after startup
		}
		return link.SettingKeys{"tag"}, nil
	}
	changes := mustCall(t, h, new(link.ReloadRequest))
	if len(changes.Added) != 1 || strings.Join(changes.Settings, " ") != "tag" || strings.Join(changes.Restart, " ") != "rpc-addr" {
		t.Errorf("got %+v, want a new handler, a changed tag and a restart for rpc-addr", changes)
	}
	if got := len(h.runner.engine.Stats()); got != 1 {
		t.Errorf("there are %d handlers, want 1", got)
	}
	if _, leave := h.runner.leavesOnSignal(syscall.SIGTERM); !leave {
		t.Error("leave-on-terminate is not in use")
	}
}

// The startup of the network process may wait for an address or a certificate.
func TestReloadDuringASlowStartIsDoneAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeNetwork(t)
		var phases atomic.Int32
		h.reconfigure = func(ctx context.Context, _ *link.Reconfigure) (link.SettingKeys, error) {
			if phases.Add(1) > 2 {
				<-ctx.Done()
			}
			return nil, nil
		}
		if _, err := callRunner(t, h, new(link.ReloadRequest)); err == nil || !strings.Contains(err.Error(), "still starting") {
			t.Errorf("got %v, want that the agent is still starting", err)
		}
		check(t, h.Send(new(link.ReadyNotice)))
		synctest.Wait()
		if phases.Load() != 2 {
			t.Errorf("got %d phases of a reload after the start, want 2", phases.Load())
		}
		if _, err := callRunner(t, h, new(link.ReloadRequest)); err == nil || !strings.Contains(err.Error(), link.ErrNoReply.Error()) {
			t.Errorf("got %v, want %v", err, link.ErrNoReply)
		}
	})
}

func TestReloadsOverTheQueueLimitAreRefused(t *testing.T) {
	h, release := newFakeNetwork(t), make(chan struct{})
	h.runner.rereadSettings = func() (settings.Settings, error) { <-release; return settings.Settings{}, errors.New("unreadable") }
	wantRefusalsAbove(t, h, maxReloads, new(link.ReloadRequest), release)
}

// wantRefusalsAbove checks that the runner accepts only limit concurrent calls, and still reports its status. The calls
// must block until it closes release.
func wantRefusalsAbove[R any](t *testing.T, h *fakeNetwork, limit int, request link.Request[R], release chan struct{}) {
	const excess = 3
	isBusy := make(chan bool)
	for range limit + excess {
		go func() {
			_, err := callRunner(t, h, request)
			refusal, ok := err.(*link.Error)
			isBusy <- ok && refusal.IsBusy
		}()
	}
	for i := range limit + excess {
		if i == excess {
			h.report(t)
			close(release)
		}
		if got := <-isBusy; got != (i < excess) {
			t.Errorf("result %d is a refusal: %t, want %d refusals and then %d results", i, got, excess, limit)
		}
	}
}
