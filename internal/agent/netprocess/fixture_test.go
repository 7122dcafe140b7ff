package netprocess

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/runner"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

func TestMain(m *testing.M) {
	handler.ShimMain()
	probe()
	fixture.ShareTestProgram()
	os.Exit(m.Run())
}

// testAgent runs the runner and the network part of an agent in the test process, so that tests can inspect
// both.
type testAgent struct {
	*process
	runner    *runner.Runner
	link      *link.Link // the network process's end of the link
	serveDone chan struct{}
	lock      *os.File
}

// Start starts a testAgent. It does the same as RunProcess up to the banner, and does not join.
func Start(at homedir.Home, settings settings.Settings, log io.Writer) (_ *testAgent, err error) {
	w := &testAgent{serveDone: make(chan struct{})}
	lock, lockErr := at.Lock()
	if lockErr != nil && lock == nil && !errors.Is(lockErr, os.ErrNotExist) {
		return nil, lockErr
	}
	w.lock = lock
	if w.runner, err = runner.New(at, settings, runner.Account{}, logs.Log{Output: io.Discard}); err != nil {
		lock.Close()
		return nil, err
	}
	ours, theirs := net.Pipe()
	runnerEnd := link.New(ours, link.Runner)
	w.link = link.New(theirs, link.Network)
	go func() {
		defer close(w.serveDone)
		_ = w.runner.Serve(runnerEnd, func() {})
		_ = runnerEnd.Close()
	}()
	remote := serveRunner(w.link, func() {}).runner
	if w.process, err = startProcess(at, settings, remote, startOptions{ctx: context.Background(), handlers: settings.HandlersText()}, logs.Log{Output: log}); err != nil {
		return nil, errors.Join(err, w.stopRunner())
	}
	return w, nil
}

func (w *testAgent) Close() error { return errors.Join(w.process.Close(), w.stopRunner()) }

func (w *testAgent) stopRunner() error {
	_ = w.link.Close() // also closes the runner's end
	<-w.serveDone
	return errors.Join(w.runner.Close(), w.lock.Close())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// canRunHandlers reports whether this machine supports the handler sandbox.
func canRunHandlers(t *testing.T) bool {
	t.Helper()
	settings := loopback.Settings("event-handler=member-failed=/bin/true")
	_, failure := runner.Check(newHome(t), settings, nil)
	return failure == nil
}
