package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
)

// WithLaptop logs in to a host for one call of f. A signal cancels the context of f, and causes an error even
// if f succeeds. That error mentions the text of RecordChange.
func (e *Env) WithLaptop(ctx context.Context, destination string, f func(context.Context, via.Laptop) error) error {
	ctx, stop := UntilSignal(ctx)
	defer stop()
	err := e.WithLogin(ctx, via.Login{Destination: destination}, f)
	if ctx.Err() == nil {
		return err
	}
	interruption := via.ErrInterrupted
	if e.change != "" {
		interruption = fmt.Errorf("%w after %s", interruption, e.change)
	}
	switch {
	case err == nil:
		return interruption
	case errors.Is(err, context.Canceled) && problem.FixOf(err) == nil:
		return problem.New(interruption, "run the command again to resume")
	}
	return err
}

// WithLogin is like WithLaptop, for a login with options. The caller handles signals, so that none is lost between
// two logins.
func (e *Env) WithLogin(ctx context.Context, login via.Login, f func(context.Context, via.Laptop) error) error {
	home, err := e.Home()
	if err != nil {
		return err
	}
	host, err := via.Connect(ctx, login, e.Timeout, &e.Prompter)
	if err != nil {
		return err
	}
	defer host.Close()
	return f(ctx, via.Laptop{Home: home, Host: host})
}
