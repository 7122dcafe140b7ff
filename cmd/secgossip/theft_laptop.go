package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/rootkey"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// This file has the steps after the trust list for a stolen laptop, whose thief has the root key.

const thiefHasSSHText = "Remove the stolen laptop's ssh key from all hosts. " +
	"A host on which the thief was root needs its own eviction."

// checkStolenClient returns a usage error unless name is the client of this laptop.
func (c *theftCommand) checkStolenClient(home homedir.Home, name pki.Name) error {
	wrongPlace := problem.New(
		fmt.Errorf("%w: a trust list is for a stolen host, or for a stolen laptop with the root key", session.ErrUsage),
		"for another client, leave out --since and --stay. For that laptop, restore its backup, and add --via HOST")
	if c.via == "" {
		return wrongPlace
	}
	token, err := home.ClientToken()
	if err != nil {
		return err
	}
	if !home.HasClientAlone() {
		return wrongPlace
	}
	if token.Subject != name {
		return problem.New(
			fmt.Errorf("%w: the client of this home is %s, and not %s", session.ErrUsage, token.Subject, name),
			"if the thief has the root key, name {}: that ends all clients. Otherwise run {}",
			token.Subject, problem.Here("secgossip evict client {1}", name))
	}
	return checkPassphraseFlags(home, c.root, c.newPassphrase)
}

// explainRootOfThief names the procedure for a lost root key if another home has replaced the stolen key.
func explainRootOfThief(err error) error {
	if !session.IsAnyOf(err, pki.ErrRootReplaced, homedir.ErrOtherSuccession) {
		return err
	}
	return problem.New(err, "if you have replaced it, restore the backup from after that. If the thief has, "+
		"the cluster is lost; {}", homedir.NewClusterHint)
}

// replaceStolenRoot replaces the root key through a keeper that has accepted the laptop's new key.
func (c *theftCommand) replaceStolenRoot(
	ctx context.Context, keeper homedir.Agent, askOld, askNew homedir.Passphrase,
) (*rootView, error) {
	if keeper.Addr == "" {
		return nil, problem.New(fmt.Errorf("the stolen root key still works%.0w", session.ErrNotReached),
			"its replacement needs a keeper. If a keeper is gone for good, add --without NAME")
	}
	r := &rootRotation{
		e: c.e, Rotation: rootkey.Rotation{Warn: c.e.warn}, askNew: askNew,
		useRoot: func(f func(homedir.Passphrase) error) error { return f(askOld) },
		connect: func() (*session.Session, error) { return c.e.connectTo(keeper) },
	}
	s, err := r.connect()
	if err != nil {
		return nil, err
	}
	defer s.Close()
	view, err := r.run(ctx, s)
	if err != nil && view == nil && r.Stage != rootkey.Replaced {
		return nil, errors.Join(errors.New("the trust list holds, but the stolen root key still works"), err)
	}
	return view, err
}
