package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// revokeByRoot signs the revocation with the root key, and then calls sendRevocation.
func (c *revokeCommand) revokeByRoot(ctx context.Context) error {
	e, req := c.e, c.req
	if req.GetClient() {
		return fmt.Errorf("%w: --passphrase-file is for nodes, and so is --via: no client can undo a revocation",
			session.ErrUsage)
	}
	home, dir, err := e.homeWithStateDir()
	if err != nil {
		return err
	}
	order := homedir.RevokeOrder{Verb: req.GetVerb(), Name: req.GetName(), Reason: req.GetReason(), StateDir: dir}
	var valid []string
	signing, stop := untilSignal(ctx)
	if c.via != "" {
		valid, err = c.signVia(signing, order)
	} else {
		err = e.withRoot(signing, home, c.root, func(ask homedir.Passphrase) (err error) {
			req.Signed, valid, err = home.RevokeByRoot(order, ask, time.Now())
			return err
		})
	}
	if errors.Is(err, secgossip.ErrRevoke) && c.via == "" && home.HasClientAlone() {
		err = problem.New(err, "this home has no records of the cluster: name a member by --via")
	}
	if err == nil && signing.Err() != nil {
		err = errors.New("interrupted; nothing was revoked")
	}
	stop()
	if err != nil {
		return err
	}
	if req.GetVerb() != "unban" {
		e.avoidAgent(home, req.GetName())
	}
	err = c.sendRevocation(ctx)
	for _, name := range valid {
		e.warn(fmt.Sprintf(
			"%s had revoked keeper %s, which is valid again: revoke it in the same way if that was right",
			term.SafeText(req.GetName()), term.SafeText(name)))
	}
	if e.change != "" && req.GetVerb() == "evict" && !e.json {
		fmt.Fprintf(e.stdout, "If %s was stolen, add --since.\n", term.SafeText(req.GetName()))
	}
	return err
}

// signVia signs the revocation of a node, and returns the keepers that become valid again.
func (c *revokeCommand) signVia(ctx context.Context, order homedir.RevokeOrder) (valid []string, err error) {
	err = c.e.withLaptop(ctx, c.via, func(ctx context.Context, laptop via.Laptop) error {
		return laptop.UseRecords(order.Name, func(records via.Records) error {
			lines, err := records.DescribeRevocation(order, time.Now())
			if err != nil {
				return err
			}
			c.e.showPlan(laptop.Host, lines)
			return c.e.withRoot(ctx, laptop.Home, c.root, func(ask homedir.Passphrase) (err error) {
				c.req.Signed, valid, err = records.RevokeByRoot(order, ask, time.Now())
				return err
			})
		})
	})
	return valid, err
}

// avoidAgent makes this command call the other agents of the client, if node is one of several agents.
func (e *env) avoidAgent(home homedir.Home, node string) {
	list, err := e.readAgentList(home)
	if err != nil || e.rpcAddr != "" {
		return // the call reports the error
	}
	others := slices.DeleteFunc(slices.Clone(list.agents), func(a homedir.Agent) bool { return a.Node == node })
	if len(others) > 0 && len(others) < len(list.agents) {
		e.warn("{} is an agent of this client. After its eviction, run {}",
			node, problem.Here("secgossip agents remove {1}", node))
		e.rpcAddr = joinAgents(others, ",")
	}
}
