package runner

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/settings"
)

// beginReload requests a reload that adds a handler, and returns the runner's CheckReload message.
func beginReload(t *testing.T) (*fakeNetwork, *link.CheckReload) {
	t.Helper()
	if !canRun(t) {
		t.Skip("handlers cannot be confined here")
	}
	h := newFakeNetwork(t)
	h.runner.rereadSettings = func() (settings.Settings, error) {
		return loopbackSettings().Merge(settings.Settings{EventHandlers: []string{"member-failed=/bin/true"}, RPCAddr: "127.0.0.1:1", LeaveOnTerminate: true}), nil
	}
	check(t, h.Send(&link.ReloadRequest{RequestID: 5}))
	return h, receiveMessage[*link.CheckReload](t, h)
}

// receiveMessage returns the next message, which must have the type M.
func receiveMessage[M link.Message](t *testing.T, h *fakeNetwork) M {
	t.Helper()
	m, err := h.Receive()
	check(t, err)
	message, ok := m.(M)
	if !ok {
		t.Fatalf("got %T, want %T", m, message)
	}
	return message
}

func TestReloadThatEitherProcessRefusesChangesNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	h, first := beginReload(t)
	if settings, err := settings.FromRunner(first.Settings); err != nil || len(settings.EventHandlers) > 0 || len(first.Certificate) == 0 {
		t.Errorf("got %+v, %v: handlers are no business of the network process", settings, err)
	}
	check(t, h.Send(&link.CheckResult{Number: first.Number - 1})) // a late reply to an earlier reload
	check(t, h.Send(&link.CheckResult{Number: first.Number, Problem: "it is of another node"}))
	if second := receiveMessage[*link.ApplyReload](t, h); second.Use || second.Number != first.Number {
		t.Errorf("got %+v, want it forgotten", second)
	}
	over := receiveMessage[*link.ReloadResult](t, h)
	if over.RequestID != 5 || !strings.Contains(over.Problem, ErrUnchanged.Error()) || !strings.Contains(over.Problem, "another node") {
		t.Errorf("got %+v", over)
	}
	if got := len(h.runner.handlers.Stats()); got != 0 {
		t.Errorf("there are %d handlers, want none", got)
	}
	// Now the runner finds the problem, and the network process must discard the checked data.
	h.runner.rereadSettings = func() (settings.Settings, error) {
		return loopbackSettings().Merge(settings.Settings{EventHandlers: []string{"member-failed=/no/such/program"}}), nil
	}
	check(t, h.Send(&link.ReloadRequest{RequestID: 6}))
	third := receiveMessage[*link.CheckReload](t, h)
	check(t, h.Send(&link.CheckResult{Number: third.Number}))
	if fourth := receiveMessage[*link.ApplyReload](t, h); fourth.Use {
		t.Errorf("got %+v, want it forgotten", fourth)
	}
	if over := receiveMessage[*link.ReloadResult](t, h); !strings.Contains(over.Problem, "/no/such/program") {
		t.Errorf("got %+v", over)
	}
}

func TestReloadThatBothProcessesAcceptIsUsedByBoth(t *testing.T) {
	h, first := beginReload(t)
	check(t, os.RemoveAll(filepath.Join(string(h.runner.home), "client"))) // a private path disappears after startup
	check(t, h.Send(&link.CheckResult{Number: first.Number}))
	receiveMessage[*link.EventFilter](t, h) // the filter of the new handlers
	if second := receiveMessage[*link.ApplyReload](t, h); !second.Use || second.Number != first.Number {
		t.Errorf("got %+v, want it used", second)
	}
	check(t, h.Send(&link.ApplyResult{Number: first.Number, Settings: []string{"tag"}}))
	over := receiveMessage[*link.ReloadResult](t, h)
	if over.Problem != "" || len(over.Added) != 1 || strings.Join(over.Settings, " ") != "tag" || strings.Join(over.Restart, " ") != "rpc-addr" {
		t.Errorf("got %+v", over)
	}
	if got := len(h.runner.handlers.Stats()); got != 1 {
		t.Errorf("there are %d handlers, want 1", got)
	}
	if _, leave := h.runner.leavesOnSignal(syscall.SIGTERM); !leave {
		t.Error("leave-on-terminate is not in use")
	}
}

// While its startup waits for an address or a certificate, the network process does not answer reload
// requests.
func TestReloadDuringASlowStartIsDoneAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeNetwork(t)
		check(t, h.Send(&link.ReloadRequest{RequestID: 5}))
		early := receiveMessage[*link.CheckReload](t, h)
		if forgotten := receiveMessage[*link.ApplyReload](t, h); forgotten.Use || forgotten.Number != early.Number {
			t.Errorf("got %+v, want it forgotten", forgotten)
		}
		if over := receiveMessage[*link.ReloadResult](t, h); !strings.Contains(over.Problem, "still starting") {
			t.Errorf("got %+v, want that the agent is still starting", over)
		}
		check(t, h.Send(new(link.ReadyNotice)))
		late := receiveMessage[*link.CheckReload](t, h)
		check(t, h.Send(&link.CheckResult{Number: late.Number}))
		receiveMessage[*link.EventFilter](t, h)
		receiveMessage[*link.ApplyReload](t, h)
		check(t, h.Send(&link.ApplyResult{Number: late.Number}))
		check(t, h.Send(&link.ReloadRequest{RequestID: 6})) // the test does not answer this check either
		receiveMessage[*link.CheckReload](t, h)
		receiveMessage[*link.ApplyReload](t, h)
		if over := receiveMessage[*link.ReloadResult](t, h); !strings.Contains(over.Problem, errNoReply.Error()) {
			t.Errorf("got %+v, want that there is no answer", over)
		}
	})
}

// A duplicate CheckResult must not count as the reply to ApplyReload.
func TestReplyToTheWrongReloadPhaseIsAnError(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	h, first := beginReload(t)
	for range 2 {
		check(t, h.Send(&link.CheckResult{Number: first.Number}))
	}
	receiveMessage[*link.EventFilter](t, h)
	receiveMessage[*link.ApplyReload](t, h)
	if over := receiveMessage[*link.ReloadResult](t, h); !strings.Contains(over.Problem, errInvalidMessage.Error()) {
		t.Errorf("got %+v, want errInvalidMessage", over)
	}
}

// The queue of reloads is limited.
func TestReloadsOverTheQueueLimitAreRefused(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	h, _ := beginReload(t)
	refused := 0
	for range 3 * link.MaxReloads {
		check(t, h.Send(&link.ReloadRequest{RequestID: 7}))
	}
	check(t, h.Send(&link.StatusRequest{RequestID: 1, Handler: -1}))
	for {
		m, err := h.Receive()
		check(t, err)
		if over, ok := m.(*link.ReloadResult); ok && strings.Contains(over.Problem, ErrUnchanged.Error()) {
			refused++
		}
		if _, last := m.(*link.Report); last {
			break
		}
	}
	if refused != 2*link.MaxReloads {
		t.Errorf("%d are refused, want %d", refused, 2*link.MaxReloads)
	}
}
