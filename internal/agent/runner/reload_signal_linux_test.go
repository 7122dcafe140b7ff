package runner

import (
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
)

// A reload that was already in progress may have read the old settings, so ReloadBySignal must ignore its
// outcome.
func TestReloadBySignalWaitsForItsOwnOutcome(t *testing.T) {
	t.Setenv(runtimeDirectoryVariable, t.TempDir())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	defer signal.Stop(signals)
	early := recordReload()
	var agent sync.WaitGroup
	agent.Go(func() {
		<-signals
		if err := early(ReloadResult{}, nil); err != nil {
			t.Error(err)
		}
		refused := problem.New(errors.New("no such setting"), "correct it")
		if err := recordReload()(ReloadResult{}, refused); err != nil {
			t.Error(err)
		}
	})
	_, err := ReloadBySignal(t.Context(), os.Getpid())
	agent.Wait() // the write ends after its file appears
	if got, ok := errors.AsType[*problem.Problem](err); !ok || got.Error() != "no such setting" || got.Next != "correct it" {
		t.Errorf("got %v, want the reason and the hint", err)
	}
}

func TestReloadBySignalNeedsARuntimeDirectory(t *testing.T) {
	t.Setenv(runtimeDirectoryVariable, "")
	if _, err := ReloadBySignal(t.Context(), os.Getpid()); !errors.Is(err, link.ErrSetup) {
		t.Errorf("got %v", err)
	}
}
