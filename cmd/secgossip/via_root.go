package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/internal/problem"
)

// This file has the commands that sign with the root key here, and with the records of the member that --via names.

const newKeyUsage = "with --via, give this home's client a new key, as after the theft of a laptop"

// showPlan prints the items that the root key will sign. Call it before the prompt for the passphrase.
func (e *env) showPlan(host *via.Host, lines []rootplan.Line) {
	fmt.Fprintf(e.stderr, "The root key will sign this plan. %s has supplied the records, and may have omitted some. "+
		"Its dates cannot be verified.\n", host.Destination)
	header := []string{"PLAN", "KIND", "NAME", "KEY", "SIGNATURE"}
	term.WriteTable(e.stderr, term.TableOf(header, lines, func(line rootplan.Line) []string {
		key, signature := "any", "NOT VERIFIED"
		if line.Key != [32]byte{} {
			key = fingerprint(line.Key[:])[:16]
		}
		if line.IsVerified {
			signature = "verified"
		}
		return []string{line.Action, line.Kind, term.SafeText(line.Name), key, signature}
	}))
}

// recoverVia signs a trust list, and delivers it through the member that --via names.
func (c *theftCommand) recoverVia(ctx context.Context, theft homedir.Theft) error {
	return c.e.withLaptop(ctx, c.via, func(ctx context.Context, laptop via.Laptop) error {
		return laptop.UseRecords(string(theft.Name), func(records via.Records) error {
			c.home, c.laptop, c.values = laptop.Home, &laptop, records.Values
			plan, err := records.PlanRecovery(theft, time.Now())
			if err != nil {
				return explainPlanError(err)
			}
			if c.e.showPlan(laptop.Host, plan.Describe(time.Now())); !plan.HasKeeper {
				fmt.Fprintf(c.e.stderr, "No keeper stays, so the root key will make %s a keeper.\n", plan.Node)
			}
			if err = c.executePlan(ctx, theft, plan); c.e.change != "" {
				c.e.avoidAgent(c.home, string(theft.Name))
			}
			return err
		})
	})
}

// startNewKeeper opens the RPC port of the member that has become the only keeper.
func (c *theftCommand) startNewKeeper(ctx context.Context, plan *homedir.Recovery) error {
	node := plan.Node
	setup := via.Setup{Node: node, IsKeeper: true, PublicIP: c.laptop.PublicIP()}
	result, err := c.laptop.StartNode(ctx, setup)
	if err != nil {
		return problem.New(err, "the trust list holds. Fix this, and run {}",
			problem.Here("secgossip invite {1} --role keeper --via {2}", node, c.via))
	}
	if result.StartCommand != "" {
		c.e.warn("{}", describeManualStart(node, result))
	}
	result.HasJoined = result.HasJoined || len(plan.Stay) == 1 // no member is left to meet
	return c.e.checkHost(ctx, *c.laptop, setup, result)
}

// renewVia certifies the client of a laptop again, and checks that an agent accepts it.
func (e *env) renewVia(
	ctx context.Context, home homedir.Home, destination string, root rootFlags, hasNewKey bool,
) error {
	former, err := home.ClientToken()
	if err != nil {
		return err
	}
	err = e.withLaptop(ctx, destination, func(ctx context.Context, laptop via.Laptop) error {
		return laptop.UseRecords("", func(records via.Records) error {
			return e.withRoot(ctx, home, root, func(ask homedir.Passphrase) error {
				return records.RenewClient(hasNewKey, ask)
			})
		})
	})
	if err != nil {
		return err
	}
	e.recordChange("client %s was certified again", former.Subject)
	if hasNewKey {
		e.warn("this does not end the former key. After a theft, end all clients and one keeper with {}",
			problem.Here("secgossip evict NAME --since TIME --new-key --via HOST"))
	}
	e.isForCluster = true
	return e.callAgent(ctx, func(ctx context.Context, s *session.Session) error {
		if _, err := s.Members(ctx, client.MemberFilter{}); err != nil {
			e.warn("client {} is certified again, but its first call has failed", former.Subject)
			return err
		}
		until, _ := homedir.ClientExpiry(s.Operator, time.Now())
		return e.printResult(map[string]time.Time{"until": until}, func(w io.Writer) {
			fmt.Fprintf(w, "Client %s works again, until %s. It is renewed while it is in use.\n",
				former.Subject, term.FormatDate(until))
		})
	})
}
