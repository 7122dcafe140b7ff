package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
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
		return []string{string(line.Action), line.Kind, term.SafeText(line.Name), key, signature}
	}))
}

func (e *env) listOwnAgents(home homedir.Home) ([]homedir.Agent, error) {
	list, err := e.readAgentList(home)
	if err != nil {
		return nil, err
	}
	return list.agents, nil
}

// updateAgents adds the keeper that has confirmed a trust list to the laptop's agents, and names the ended agents.
func (c *theftCommand) updateAgents(home homedir.Home, plan *trustlist.Plan, remote *trustlist.Remote) error {
	if remote == nil {
		return nil
	}
	e := c.e
	if remote.Start.StartCommand != "" {
		e.warn("{}", describeManualStart(plan.Node, remote.Start))
	}
	for _, warning := range remote.Start.Warnings {
		e.warn("{}: {}", plan.Node, term.SafeText(warning))
	}
	agents, err := e.listOwnAgents(home)
	if err != nil || !home.HasClientAlone() {
		return nil // the confirmation has reported a broken client
	}
	for _, name := range plan.ListEndedAgents(agents) {
		e.warn("{} is an agent of this client, and has ended. Run {}",
			name, problem.Here("secgossip agents remove {1}", name))
	}
	keeper := cmp.Or(remote.Keeper, remote.Start.Agent)
	if keeper.Addr == "" || slices.Contains(lists.Convert(agents, homedir.Agent.String), keeper.String()) {
		return nil
	}
	return e.storeKeeper(home, keeper)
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
		e.warn("this does not end the former key. After a theft, run {}",
			problem.Here("secgossip evict client {1} --since TIME --via HOST", former.Subject))
	}
	return e.callWith(ctx, e.connectToAnyAgent, func(ctx context.Context, s *session.Session) error {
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

// connectToAgent returns a session that calls only the given agent.
func (c *theftCommand) connectToAgent(agent homedir.Agent) (*session.Session, error) {
	return c.e.copyWithAddr(agent.String()).connect()
}
