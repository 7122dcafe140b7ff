//go:build unix

package cli

import (
	"context"
	"syscall"
	"testing"
)

// A shell continues its loop unless the command ends by SIGINT, even if the command has finished its work.
func TestCaughtSignalEndsTheProcessAfterTheCleanup(t *testing.T) {
	type helper func(e *Env, ctx context.Context, work func(context.Context) error)
	untilSignal := func(_ *Env, ctx context.Context, work func(context.Context) error) {
		ctx, stop := UntilSignal(ctx)
		defer stop()
		_ = work(ctx)
	}
	untilInterrupted := func(e *Env, ctx context.Context, work func(context.Context) error) {
		ctx, stop := e.UntilInterrupted(ctx)
		defer stop()
		_ = work(ctx)
	}
	interruptibly := func(_ *Env, ctx context.Context, work func(context.Context) error) { _ = Interruptibly(ctx, work) }
	for _, test := range []struct {
		name string
		run  helper
		sent syscall.Signal
		want any
	}{
		{"change", untilSignal, syscall.SIGINT, syscall.SIGINT},
		{"change", untilSignal, syscall.SIGTERM, syscall.SIGTERM},
		{"change", untilSignal, syscall.SIGQUIT, nil},
		{"stream", untilInterrupted, syscall.SIGINT, syscall.SIGINT},
		{"stream", untilInterrupted, syscall.SIGTERM, nil},
		{"wait", interruptibly, syscall.SIGINT, syscall.SIGINT},
		{"wait", interruptibly, syscall.SIGTERM, syscall.SIGTERM},
	} {
		e := new(Env)
		test.run(e, e.NewContext(), func(ctx context.Context) error {
			if err := syscall.Kill(syscall.Getpid(), test.sent); err != nil {
				t.Fatal(err)
			}
			<-ctx.Done()
			return nil
		})
		if got := e.fatalSignal.Load(); got != test.want {
			t.Errorf("%s after %v: got the final signal %v, want %v", test.name, test.sent, got, test.want)
		}
	}
}
