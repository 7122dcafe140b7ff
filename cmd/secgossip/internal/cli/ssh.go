package cli

import (
	"context"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
)

// WithLaptop logs in to a host for one call of f. A signal cancels the context of f.
func (e *Env) WithLaptop(ctx context.Context, destination string, f func(context.Context, via.Laptop) error) error {
	return e.WithLogin(ctx, via.Login{Destination: destination}, f)
}

// WithLogin is like WithLaptop, for a login with options.
func (e *Env) WithLogin(ctx context.Context, login via.Login, f func(context.Context, via.Laptop) error) error {
	home, err := e.Home()
	if err != nil {
		return err
	}
	ctx, stop := UntilSignal(ctx)
	defer stop()
	host, err := via.Connect(ctx, login, e.Timeout, &e.Prompter)
	if err != nil {
		return err
	}
	defer host.Close()
	return f(ctx, via.Laptop{Home: home, Host: host})
}
