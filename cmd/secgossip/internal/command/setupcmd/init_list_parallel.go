package setupcmd

import (
	"bytes"
	"context"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

// maxStepsAtOnce limits the hosts of a step. An agent allows one address eight handshakes at once, and all hosts may be
// behind one NAT. Uploads also share the laptop's link.
const maxStepsAtOnce = 8

// hostStep is a step for one host. It must use the given Env, because other steps may run at the same time.
type hostStep func(context.Context, *cli.Env, *listedHost) error

// takeSteps takes a step for each selected host that has not failed. Hosts go alone until one of them has succeeded.
// The other hosts then run at once, if their logins are still open. The output keeps the order of the list.
func (s *listSetup) takeSteps(ctx context.Context, isSelected func(*listedHost) bool, step hostStep) {
	var running []func() // each function waits for a step, and prints its output
	awaitSteps := func(limit int) {
		for ; len(running) > limit; running = running[1:] {
			running[0]()
		}
	}
	hasSuccess := false
	for _, h := range s.hosts {
		switch {
		case !isSelected(h) || h.hasFailed():
		case hasSuccess && !h.isKeeper && s.site.PrepareParallelStep(h.Host): // a keeper may need the passphrase
			awaitSteps(maxStepsAtOnce - 1)
			running = append(running, s.startStep(ctx, h, step))
		default:
			awaitSteps(0)
			h.takeStep(ctx, func() error { return step(ctx, s.e, h) })
			hasSuccess = hasSuccess || !h.hasFailed()
		}
	}
	awaitSteps(0)
}

// startStep starts a step in the background. finish waits for the step, and prints its output.
func (s *listSetup) startStep(ctx context.Context, h *listedHost, step hostStep) (finish func()) {
	var stdout, stderr bytes.Buffer
	e, done := s.e.CopyWithStderr(&stderr), make(chan struct{})
	e.Stdout = &stdout
	go func() {
		defer close(done)
		h.takeStep(ctx, func() error { return step(ctx, e, h) })
	}()
	return func() {
		<-done
		// Env.ReportOutcome reports a closed output.
		_, _ = stderr.WriteTo(s.e.Stderr)
		_, _ = stdout.WriteTo(s.e.Stdout)
	}
}
