package action

import (
	"context"
	"errors"
	"io"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOutputOfAServiceArrivesWhileItRuns(t *testing.T) {
	fakeSystemdRun(t, runGivenCommand)
	a := newOwnAction(t, "echo begun; exec sleep 100")
	a.Live = new(LiveOutput)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(ErrCancelled)
	reports := make(chan Report, 1)
	go func() {
		report, _ := a.runAsService(ctx, time.Minute, nil)
		reports <- report
	}()
	waitUntil(t, func() bool { return a.Live.Load() != nil })
	waitUntil(t, func() bool {
		stdout, _ := (*a.Live.Load())()
		return stdout.String() == "begun\n"
	})
	cancel(ErrCancelled)
	if got := <-reports; got.Outcome.Problem != ErrCancelled.Error() {
		t.Errorf("got %+v, want the report after the snapshots", got)
	}
}

func TestAgentThatStopsReadingBlocksNoCommand(t *testing.T) {
	dir := t.TempDir()
	a := newOwnAction(t, "cd "+dir+"; seq 99999; until [ -e go ]; do sleep 0.05; done; seq 99999; touch done")
	orders, orderErr := writeOrder(serviceOrder{AsUser: &a, Limit: time.Minute, WantsSnapshots: true})
	reader, writer, pipeErr := os.Pipe()
	if err := errors.Join(orderErr, pipeErr); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(orders)
	defer writer.Close()
	errCh := make(chan error, 1)
	go func() {
		errCh <- runService(strconv.Itoa(os.Getpid()), strconv.Itoa(orders), strconv.Itoa(int(writer.Fd())))
	}()
	_, err := io.CopyN(io.Discard, reader, 1<<10) // the rest of the snapshot fills the pipe
	if err := errors.Join(err, os.WriteFile(dir+"/go", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, func() bool { return unix.Access(dir+"/done", unix.F_OK) == nil && isIdle(a) })
	reader.Close()
	if err := <-errCh; err != nil {
		t.Errorf("got %v, want a success", err)
	}
}
