package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/discover"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/test/loopback"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// newFakeProvider returns a provider whose runs return the result of says, with its log and its run counter.
func newFakeProvider(says func() handler.Result) (*provider, *bytes.Buffer, *int) {
	log, runs := new(bytes.Buffer), new(int)
	return &provider{
		path: "/usr/local/bin/nodes", now: time.Now, logger: slog.New(slog.NewTextHandler(log, nil)),
		run: func(context.Context, map[string]string) handler.Result { *runs++; return says() },
	}, log, runs
}

func resultWithOutput(text string) handler.Result {
	return handler.Result{Started: true, Stdout: handler.Output{Head: []byte(text)}}
}

func TestProviderRunsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _, runs := newFakeProvider(func() handler.Result { return resultWithOutput("web-1\n") })
		for range 100 { // 100 requests within providerPause
			if found := p.discoverAddressesLocked(t.Context(), nil); !slices.Equal(found.Addresses, []string{"web-1"}) || found.Runs != 1 {
				t.Fatalf("got %+v", found)
			}
			time.Sleep(providerPause / 100)
		}
		p.discoverAddressesLocked(t.Context(), nil)
		if *runs != 2 {
			t.Errorf("it was run %d times, want twice", *runs)
		}
	})
}

func TestProviderFailureIsLoggedOncePerChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		result := handler.Result{Started: true, ExitCode: 3, Stdout: handler.Output{Head: []byte("web-1\n")}, Stderr: handler.Output{Head: []byte("no\nroute")}}
		p, log, _ := newFakeProvider(func() handler.Result { return result })
		var found link.DiscoverResult
		ask := func() {
			for range 5 {
				found = p.discoverAddressesLocked(t.Context(), nil)
				time.Sleep(providerPause)
			}
		}
		ask()
		if found.Failures != 5 || found.Runs != 5 || len(found.Addresses) > 0 || !strings.Contains(found.Problem, "exit code 3") {
			t.Errorf("got %+v, want nothing of a run that failed", found)
		}
		result = handler.Result{ExitCode: -1, Err: handler.ErrTimeout}
		ask()
		result = resultWithOutput("web-1\nhttp://web-2\n")
		ask()
		if len(found.Addresses) != 1 || found.Failures != 15 {
			t.Errorf("got %+v, want the good address and a failure for the other", found)
		}
		result = resultWithOutput("web-1\n")
		ask()
		if found.Problem != "" || found.Failures != 15 || found.Runs != 20 {
			t.Errorf("got %+v", found)
		}
		result = handler.Result{Started: true, Stdout: handler.Output{Head: []byte("web-1\nweb"), Omitted: 1}}
		ask()
		if len(found.Addresses) > 0 {
			t.Errorf("got %+v of an output that is cut off", found)
		}
		text := log.String()
		if warned, info := strings.Count(text, "level=WARN"), strings.Count(text, "level=INFO"); warned != 4 || info != 1 || strings.Count(text, "\n") != 5 {
			t.Errorf("%d warnings and %d other lines, want 4 and 1:\n%s", warned, info, text)
		}
	})
}

// Threat L12.
func TestNetworkProcessCanAskProvidersOfTheSettingsAndNothingElse(t *testing.T) {
	h := newFakeNetwork(t)
	release := make(chan struct{})
	p, _, _ := newFakeProvider(func() handler.Result { <-release; return resultWithOutput("web-1\n") })
	h.runner.providers = []*provider{p}
	results := make(chan error)
	for range 100 {
		go func() {
			found, err := callRunner(t, h, new(link.Discover))
			if err == nil && (!slices.Equal(found.Addresses, []string{"web-1"}) || found.Runs != 1) {
				err = fmt.Errorf("got %+v, want web-1 from one run", found)
			}
			results <- err
		}()
	}
	for range 99 {
		if err := <-results; err == nil || err.Error() != errProviderBusy.Error() {
			t.Errorf("during a run: got %v, want %v", err, errProviderBusy)
		}
	}
	h.report(t)
	close(release)
	check(t, <-results)
	go callRunner(t, h, &link.Discover{Provider: 1})
	if err := <-h.serveResult; !errors.Is(err, link.ErrInvalid) {
		t.Errorf("one that there is not: got %v, want %v", err, link.ErrInvalid)
	}
}

func TestProviderRunsAsTheUserOfTheLatestSettings(t *testing.T) {
	if os.Geteuid() != 0 || !canRun(t) {
		missing.SkipPrivilegedf(t, "needs root, and handlers that can be confined")
	}
	h := newFakeNetwork(t)
	p, err := h.runner.newProviders([]string{"exec:/usr/bin/id -un", "exec:/usr/bin/id -un"}, *h.runner.currentSettings.Load(), false)
	check(t, err)
	for _, user := range []string{"nobody", "daemon", "nobody"} {
		now := *h.runner.currentSettings.Load()
		now.HandlerDefaults.User = user
		h.runner.currentSettings.Store(&now)
		for _, one := range p {
			if got := one.run(t.Context(), nil); got.Stdout.String() != user+"\n" {
				t.Errorf("it runs as %q (%v), want %s", got.Stdout, got.Err, user)
			}
		}
	}
}

func TestRunnerEndsTheProvidersThatRun(t *testing.T) {
	h := newFakeNetwork(t)
	p, _, _ := newFakeProvider(nil)
	isRunning := make(chan struct{})
	p.run = func(ctx context.Context, _ map[string]string) handler.Result {
		close(isRunning)
		<-ctx.Done()
		return handler.Result{ExitCode: -1, Err: handler.ErrClosed}
	}
	h.runner.providers = []*provider{p}
	go callRunner(t, h, new(link.Discover))
	<-isRunning
	check(t, h.Send(new(link.ExitStatus)))
	check(t, <-h.serveResult)
	if !p.mu.TryLock() {
		t.Error("it still runs")
	}
}

func TestProvidersComeOnlyFromTheSettings(t *testing.T) {
	own := loopback.Settings("join=exec:/b", "join=web-1", "retry-join=exec:/a x", "retry-join=exec:/b", "retry-join=exec:/a", "handler-user=root")
	if want := []string{"exec:/b", "exec:/a x", "exec:/a"}; !slices.Equal(own.Providers(), want) || own.MaxConcurrentRuns() != 3 {
		t.Errorf("got %q, want %q", own.Providers(), want)
	}
	values := settings.Values{}.Add("join", "exec:sh")
	for i := range link.MaxProviders + 1 {
		values = values.Add("retry-join", fmt.Sprintf("exec:/%d", i))
	}
	if _, err := values.Parse(); err == nil || !strings.Contains(err.Error(), "the limit is 16") || !strings.Contains(err.Error(), "join: \"exec:sh\"") {
		t.Errorf("got %v, want errors for the number of providers and for the relative path", err)
	}
	// Join addresses from a client or an invitation never run a program.
	if _, err := (settings.InitialConfig{RetryJoin: []string{"exec:/bin/sh"}}).Marshal(); !errors.Is(err, discover.ErrProviderNotAllowed) {
		t.Errorf("an invitation: got %v, want %v", err, discover.ErrProviderNotAllowed)
	}
	who := Account{uid: 0, isOtherUser: true}
	if err := who.checkDistinctFromHandlers(own); err == nil {
		t.Error("a provider may be the user of the network process")
	}
}
