package runner

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

// syncLog is a log buffer that is safe for concurrent use.
type syncLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (w *syncLog) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(b)
}

func (w *syncLog) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// newRunnerWithEvent returns a runner whose handler is a script with this text. It has already dispatched one
// event.
func newRunnerWithEvent(t *testing.T, text string) (*Runner, *logs.Gate, *syncLog) {
	t.Helper()
	needConfinement(t)
	// The handler's user needs search permission on all parent folders, which t.TempDir does not give.
	dir, err := os.MkdirTemp("", "supervised")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	check(t, os.Chmod(dir, 0o755))
	program := filepath.Join(dir, "handler.sh")
	check(t, os.WriteFile(program, []byte("#!/bin/sh\n"+text+"\n"), 0o755))
	check(t, os.Chmod(program, 0o755))
	log := new(syncLog)
	gate := logs.NewGate(logs.Log{Output: log})
	r, err := newRunner(newHome(t), gate, "event-handler=member-join="+program)
	check(t, err)
	t.Cleanup(func() { check(t, r.Close()) })
	member := handler.Member{Name: "web-2"}
	r.engine.Dispatch(handler.Event{Kind: handler.KindMemberJoin, Members: []handler.Member{member}})
	return r, gate, log
}

// Accepted events must run regardless of how the network process ends.
func TestHandlersAreWaitedForHoweverTheNetworkProcessEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	for what, last := range map[string]any{
		"well":                     new(link.ExitStatus),
		"with a problem":           &link.ExitStatus{Error: &link.Error{Text: "the disk is gone"}},
		"without a word":           nil,
		"with what nobody may say": &link.Members{Event: "member-join"},
	} {
		r, gate, _ := newRunnerWithEvent(t, "exit 0")
		ours, theirs := net.Pipe()
		l, network := link.New(ours, link.Runner), link.New(theirs, link.Network)
		go func() {
			if last == nil {
				_ = network.Close()
				return
			}
			_ = network.Send(last)
		}()
		if err := r.superviseNetwork(l, gate, nil); (err == nil) != (what == "well") {
			t.Errorf("%s: %v", what, err)
		}
		if got := r.engine.Stats()[0].Runs; got != 1 {
			t.Errorf("%s: %d runs are over, want one", what, got)
		}
		_, _ = network.Close(), l.Close()
	}
}

// After a second stop signal, the agent does not wait for handlers.
func TestSecondStopSignalSkipsTheDrain(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	r, gate, log := newRunnerWithEvent(t, "sleep 60")
	ours, theirs := net.Pipe()
	l, network := link.New(ours, link.Runner), link.New(theirs, link.Network)
	defer l.Close()
	signals := make(chan os.Signal, 2)
	signals <- syscall.SIGINT
	signals <- syscall.SIGTERM
	go func() {
		stops := receiveMessages[link.Stop](network)
		for range 2 {
			<-stops // the checks below report a missing Stop
		}
		_ = network.Send(&link.ExitStatus{Error: &link.Error{Text: "stopped twice"}})
		_ = network.Close()
	}()
	if err := r.superviseNetwork(l, gate, signals); err == nil || err.Error() != "stopped twice" {
		t.Errorf("got %v", err)
	}
	gate.Release()
	if strings.Contains(log.String(), "did not finish in time") {
		t.Errorf("handlers were waited for:\n%s", log)
	}
}

// A SIGHUP during the drain must not count as a second stop signal.
func TestAReloadCutsNoHandlerShort(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	r, gate, _ := newRunnerWithEvent(t, "sleep 0.2")
	signals := make(chan os.Signal, 1)
	signals <- syscall.SIGHUP
	r.drainHandlers(gate.Log(), signals)
	if got := r.engine.Stats()[0]; got.Runs != 1 || got.Failures != 0 {
		t.Errorf("%d runs are over, %d of them failed; want one that did its work", got.Runs, got.Failures)
	}
}

// The network process starts before the runner has verified the home. It must not receive settings for a damaged home.
func TestNetworkProcessOfARefusedStartEndsWithoutSettings(t *testing.T) {
	at := newHome(t)
	check(t, os.WriteFile(filepath.Join(string(at), "bundle.pem"), []byte("damaged"), 0o600))
	served := make(chan error, 1)
	host := Host{CheckDescriptors: func(int) error { return nil }, Spawn: func(_, _ *os.File, _ logs.Log) (*Network, error) {
		ours, theirs := net.Pipe()
		exited := make(chan error)
		go func() {
			defer close(exited)
			l := link.New(theirs, link.Network)
			defer l.Close()
			served <- l.Serve()
		}()
		kill := func() { t.Error("the process is killed, want it to end with the link") }
		return &Network{Pipe: ours, Wait: func() { <-exited }, Kill: kill}, nil
	}}
	if err := Run(host, at, loopback.Settings(), nil, logs.Log{Output: io.Discard}, nil); !errors.Is(err, link.ErrSetup) {
		t.Errorf("got %v, want %v", err, link.ErrSetup)
	}
	if len(served) == 0 {
		t.Fatal("no process has ended before Run, want one that started early")
	}
	if err := <-served; err != io.EOF {
		t.Errorf("the process got %v, want the end of the link without a message", err)
	}
}
