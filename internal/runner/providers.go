package runner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/discover"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/settings"
)

const (
	// providerTimeout is the time limit for one run of a provider.
	providerTimeout = handler.DefaultTimeout

	// providerPause is the minimum time between two runs of a provider, because the service that it calls may
	// have a rate limit or a price. Requests in between get the latest answer.
	providerPause = 10 * time.Second
)

// providers holds the operator's programs that print addresses of nodes. Each program has at most one active
// run.
type providers struct {
	list []*provider
	ctx  context.Context // canceled by killProviders
	stop context.CancelFunc

	mu    sync.Mutex // held while a run is started, and while ctx is canceled
	tasks sync.WaitGroup
}

// provider holds one discovery program and its latest answer.
type provider struct {
	path   string
	run    func(ctx context.Context, tags map[string]string) handler.Result
	now    func() time.Time
	logger *slog.Logger

	mu           sync.Mutex // held during a run
	lastRunAt    time.Time  // end of the latest run, or zero
	latestResult link.DiscoverResult
	problem      string // latest logged problem
}

// newProviders checks the programs and tests their sandboxes. If patient is true, a program that cannot run
// causes no error and is checked again at each request.
func (r *Runner) newProviders(places []string, chosen settings.Settings, patient bool) (*providers, error) {
	p := new(providers)
	p.ctx, p.stop = context.WithCancel(context.Background())
	var problems []error
	for number, place := range places {
		path, arguments, _ := discover.Provider(place)
		prepare := func(chosen settings.Settings) (*handler.Provider, error) {
			program, err := handler.NewProvider(handler.Config{
				Settings: handler.Settings{
					User: chosen.HandlerUser, Sandbox: handler.Sandbox(chosen.HandlerSandbox), Timeout: providerTimeout,
					Network: true, // a provider queries remote services
				},
				Private: r.privatePaths(chosen),
				Logger:  r.logger,
			}, path, arguments)
			if err != nil {
				return nil, fmt.Errorf("provider %q: %w", path, err)
			}
			return program, nil
		}
		used := chosen
		program, err := prepare(used)
		if err != nil && !patient {
			problems = append(problems, err)
			continue
		}
		if err != nil {
			r.logger.Warn("provider cannot run; it is tried again when addresses are needed", "error", err)
		}
		p.list = append(p.list, &provider{
			path: path, logger: r.logger, now: time.Now, latestResult: link.DiscoverResult{Provider: number},
			run: func(ctx context.Context, tags map[string]string) handler.Result {
				now := *r.currentSettings.Load() // a reload may have changed the user
				if program == nil || now.HandlerUser != used.HandlerUser || now.HandlerSandbox != used.HandlerSandbox {
					if program, err = prepare(now); err != nil {
						return handler.Result{ExitCode: -1, Err: err}
					}
					used = now
				}
				return program.Run(ctx, string(r.publicIdentity.Name), tags)
			},
		})
	}
	return p, errors.Join(problems...)
}

// discover runs a provider in the background and sends the result to the network process. Only the goroutine
// of Serve may call it.
func (r *Runner) discover(l *link.Link, m *link.Discover) error {
	if m.Provider >= len(r.providers.list) {
		return fmt.Errorf("%w: provider %d of %d", errInvalidMessage, m.Provider, len(r.providers.list))
	}
	p, tags := r.providers.list[m.Provider], maps.Clone(r.tags)
	// Requests are not queued. A request for a running provider gets an error.
	if !p.mu.TryLock() {
		return l.Send(&link.DiscoverResult{RequestID: m.RequestID, Provider: m.Provider, Problem: "it is already running"})
	}
	started := r.providers.startProvider(func(ctx context.Context) {
		found := p.findLocked(ctx, tags)
		p.mu.Unlock()
		found.RequestID = m.RequestID
		if err := l.Send(&found); err != nil && !errors.Is(err, link.ErrClosed) {
			r.logger.Error("cannot send the addresses of a provider to the network process", "program", p.path, "error", err)
		}
	})
	if !started {
		p.mu.Unlock()
	}
	return nil
}

// startProvider runs f in a goroutine that close waits for. After killProviders, it returns false and does
// not run f.
func (p *providers) startProvider(f func(context.Context)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return false
	}
	p.tasks.Go(func() { f(p.ctx) })
	return true
}

// killProviders kills the running providers and prevents new runs.
func (p *providers) killProviders() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stop()
}

// close kills the running providers and waits for them.
func (p *providers) close(ctx context.Context) error {
	p.killProviders()
	ended := make(chan struct{})
	go func() {
		p.tasks.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for providers to end: %w", ctx.Err())
	}
}

// findLocked runs the provider, unless it ran within providerPause, and returns the answer.
func (p *provider) findLocked(ctx context.Context, tags map[string]string) link.DiscoverResult {
	if !p.lastRunAt.IsZero() && p.now().Sub(p.lastRunAt) < providerPause {
		return p.latestResult
	}
	result := p.run(ctx, tags)
	if result.Started { // a run that did not start does not count for the rate limit
		p.lastRunAt = p.now()
	}
	p.latestResult.Runs++
	found, err := printedAddresses(result)
	p.latestResult.Addresses, p.latestResult.Problem = found, ""
	if err != nil {
		p.latestResult.Failures++
		p.latestResult.Problem = link.Text(err.Error(), link.MaxText)
	}
	switch {
	case p.latestResult.Problem == p.problem || ctx.Err() != nil:
	case p.latestResult.Problem == "":
		p.logger.Info("provider recovered", "program", p.path, "addresses", len(found))
	default:
		p.logger.Warn("provider failed", "program", p.path, "error", p.latestResult.Problem, "addresses", len(found), "stderr", fmt.Sprintf("%q", lastBytes(result.Stderr.Bytes(), 256)))
	}
	p.problem = p.latestResult.Problem
	return p.latestResult
}

// printedAddresses returns the addresses in the output of a run. It returns none if the run failed or the
// output was truncated, because an address may be cut off.
func printedAddresses(result handler.Result) ([]string, error) {
	switch {
	case result.Err != nil:
		return nil, result.Err
	case result.ExitCode != 0:
		return nil, fmt.Errorf("exit code %d", result.ExitCode)
	case result.Stdout.Omitted > 0:
		return nil, errors.New("it prints more than 64 KiB")
	}
	return discover.ParseAddresses(result.Stdout.Bytes())
}

// lastBytes returns the end of text, up to the given limit in bytes.
func lastBytes(text []byte, most int) []byte { return text[max(0, len(text)-most):] }

// handlerError adds a hint to a "file does not exist" error from package handler.
func handlerError(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return &home.Problem{
			Err:  err,
			Next: "name a program that exists, by its absolute path",
		}
	}
	return err
}
