package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/rootkey"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/trustlist"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// This file has the output of `pki rotate` for a stolen root key. Package trustlist has the procedure.

func (e *env) newReplacement(home homedir.Home) trustlist.Replacement {
	return trustlist.Replacement{
		Home: home, WorkFactor: e.workFactor, AfterStep: e.afterStep,
		Rotation: rootkey.Rotation{Warn: e.warn, OnProgress: e.newRootProgress()},
	}
}

// continueEmergency replaces a stolen root key, and prints the result.
func (r *rootRotation) continueEmergency(ctx context.Context, home homedir.Home, emergency *homedir.Emergency) error {
	eviction := trustlist.FormatContinuation(emergency)
	result, err := r.executeLastList(ctx, home, eviction)
	view := viewOfReplacement(result)
	if result != nil && result.IsFinished {
		r.e.recordChange("the root was replaced")
		return errors.Join(err, r.e.printResult(view, func(w io.Writer) {
			view.show(w)
			r.e.showEndOfEmergency(w)
		}))
	}
	if err != nil && ctx.Err() != nil {
		err = problem.New(errors.New("interrupted; the thief may still have access"), "type the same command again")
	}
	err = trustlist.ExplainOtherRoot(trustlist.AddRepetition(err, eviction))
	if result == nil {
		return err
	}
	if r.isDryRun {
		view.markUnchanged(dryRunSummary)
	}
	return errors.Join(r.e.printResult(view, view.show), err)
}

// executeLastList shows the plan for the last trust list, and executes it unless this is a dry run.
func (r *rootRotation) executeLastList(
	ctx context.Context, home homedir.Home, eviction problem.Fix,
) (result *trustlist.RootResult, err error) {
	replacement := r.e.newReplacement(home)
	replacement.IsRestart = r.isRepeat
	replacement.Rotation.SkippedNodes = r.SkippedNodes
	last, err := replacement.PlanLastList(ctx, r.e.connect)
	if err != nil {
		return nil, err
	}
	defer last.Close()
	if evicted := last.RemoveEvicted(); len(evicted) > 0 {
		r.e.warn("these hosts were evicted after the trust list, and stay out: {}", strings.Join(evicted, ", "))
		r.e.warn("if the thief has evicted a host, press Ctrl-C, and add --stay NAME to {}", eviction)
	}
	if err := showLastList(ctx, r.e.stderr, last); err != nil {
		return nil, err
	}
	err = r.e.withRoot(ctx, home, r.root, func(askOld homedir.Passphrase) (err error) {
		order := last.NewRootOrder()
		if err := home.CheckSuccession(order); err != nil {
			return err
		}
		if r.isDryRun {
			result = &trustlist.RootResult{Trust: order.Trust, Members: last.Members}
			return nil
		}
		result, err = last.Execute(ctx, askOld, r.askNewPassphrase(ctx, home, order))
		return err
	})
	return result, err
}

// showLastList prints the hosts that stay, and the clients, values and bans that are newer than the first list.
func showLastList(ctx context.Context, w io.Writer, last *trustlist.LastList) error {
	s := last.Session
	// An empty request returns the values, as for the plan of the first list.
	stored, err := rpc.CallWithTimeout(ctx, s.Timeout, s.TakeTrustList, new(secgossipv1.TakeTrustListRequest))
	if err != nil {
		return s.ExplainCallError(err)
	}
	view := &theftView{Values: lists.Convert(stored.GetValues(), newValueView), laptopClient: string(s.Operator.Name)}
	for _, ban := range last.Revocations {
		if secgossip.Verb(ban.GetVerb()) == secgossip.VerbBan {
			view.addCancellation(cancelledView{
				Kind: kindText(ban.GetClient()), Name: ban.GetName(), Verb: secgossip.Verb(ban.GetVerb()),
				KnownSince: ban.GetIssued().AsTime(), SignedBy: ban.GetKeeper(), Reason: ban.GetReason(),
			}, "")
		}
	}
	// Only an upgraded keeper lists clients.
	enrolled, _ := rpc.CallWithTimeout(ctx, s.Timeout, s.ListEnrollments, new(secgossipv1.ListEnrollmentsRequest))
	for _, client := range enrolled.GetEnrollments() {
		if client.GetClient() && !client.GetRevoked() {
			view.InvalidatedIdentities = append(view.InvalidatedIdentities,
				recoveryIdentityView{Kind: pki.KindClient.String(), Name: client.GetName()})
		}
	}
	nodes := last.Rotation.Stolen.Nodes
	names := lists.Convert(nodes, func(node homedir.ListedNode) string { return string(node.Name) })
	fmt.Fprintf(w, "This rotation ends a theft. The new root key will keep only these hosts: %s. "+
		"All other hosts, clients, values and bans end.\n", strings.Join(names, ", "))
	fmt.Fprintln(w, keepPlanText)
	view.showInvitations(w)
	view.showValues(w)
	view.showCancellations(w)
	return nil
}

// viewOfReplacement returns the output for a result, or nil without a result.
func viewOfReplacement(result *trustlist.RootResult) *rootView {
	if result == nil {
		return nil
	}
	view := newRootView(result.Trust, result.Members, result.Missing)
	if result.IsEarlier {
		return view.markUnchanged(noNewKeySummary)
	}
	return view
}
