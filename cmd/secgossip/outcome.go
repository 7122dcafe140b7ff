package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// hostOutcome counts the handler runs of one host for an event.
type hostOutcome struct {
	Node         string `json:"node"`
	WaitingCount uint32 `json:"waiting"`
	Runs         uint32 `json:"runs"`
	Failures     uint32 `json:"failures"`
	DroppedCount uint32 `json:"dropped"` // handlers that will never run, because their queues were full
	RemovedCount uint32 `json:"removed"` // handlers that will never run, because a reload removed them
	MissedCount  uint32 `json:"missed"`  // 1 if the event expired first, or a restart interrupted its handlers

	Verdict string `json:"verdict"` // see verdict.Host.Label
}

func newHostOutcome(node string, o outcome.Outcome) hostOutcome {
	return hostOutcome{
		node, o.WaitingCount, o.Runs, o.Failures, o.DroppedCount, o.RemovedCount, o.MissedCount,
		verdict.OfEvent(o).Label,
	}
}

func (h hostOutcome) judge() verdict.Host {
	return verdict.OfEvent(outcome.Outcome{
		WaitingCount: h.WaitingCount, Runs: h.Runs, Failures: h.Failures,
		DroppedCount: h.DroppedCount, RemovedCount: h.RemovedCount, MissedCount: h.MissedCount,
	})
}

// outcomeView is the result of an event on all hosts, and the JSON output of `handlers outcome`.
type outcomeView struct {
	Hosts        []hostOutcome `json:"hosts"`
	MissingNodes []string      `json:"missing"`

	States map[string]verdict.State `json:"-"` // of all these hosts
}

// update replaces the answers. A failure stays if its host has gone down or has left since.
func (v *outcomeView) update(hosts []hostOutcome, silent []string) {
	states := make(map[string]verdict.State)
	for _, node := range silent {
		states[node] = verdict.NoAnswer
	}
	for node, before := range v.States {
		if before != verdict.NoAnswer && verdict.Outcome.Exit(before) == verdict.Incomplete {
			states[node] = cmp.Or(states[node], verdict.Gone)
		} else if verdict.Outcome.Exit(before) == verdict.Failure {
			states[node] = before
		}
	}
	missing := maps.Clone(states)
	for _, h := range hosts {
		delete(missing, h.Node)
		if states[h.Node] = h.judge().State; states[h.Node] == verdict.Running && v.States[h.Node] == verdict.Blocked {
			states[h.Node] = verdict.Blocked
		}
	}
	v.Hosts, v.States, v.MissingNodes = hosts, states, append([]string{}, slices.Sorted(maps.Keys(missing))...)
}

func newOutcomeCmd(e *env) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:     "outcome ID",
		Short:   "Show the handler results of an event on each host",
		Example: "  secgossip handlers outcome 6e1f0a2b4c5d6e7f8091a2b3c4d5e6f7 --wait",
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseEventID(args[0])
			if err != nil {
				return err
			}
			return useSession(e.connect, func(s *session) error {
				return interruptibly(cmd.Context(), func(ctx context.Context) error {
					return e.showOutcome(ctx, s, id, wait)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all runs have ended")
	return cmd
}

func (e *env) showOutcome(ctx context.Context, s *session, id outcome.ID, wait bool) error {
	view, err := s.awaitOutcome(ctx, id, wait)
	if err != nil && (ctx.Err() == nil || view.States == nil) {
		return s.explainStreamEnd(err)
	}
	switch unknown := verdict.ListHosts(view.States, verdict.NoRecord); {
	case len(unknown) == len(view.Hosts):
		e.warn("no host reports a handler for this event: the id is wrong, the event is too old or was " +
			"coalesced, or no handler matches it")
	case len(unknown) > 0:
		e.warn(fmt.Sprintf("the result on %s is unknown: no handler has matched, or the host never had the event or "+
			"has lost its record", safeText(strings.Join(unknown, ", "))))
	}
	err = e.printResult(view, func(w io.Writer) { writeTable(w, outcomeRows(view.Hosts)) })
	about := verdict.Subject{ID: hex.EncodeToString(id[:])}
	return cmp.Or(err, summaryError(verdict.Outcome.Summarize(about, view.States), errNotReached))
}

func parseEventID(text string) (id outcome.ID, err error) {
	raw, err := hex.DecodeString(strings.TrimSpace(text))
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%w: event id %.40q: want 32 hexadecimal digits, as event and stream show them",
			errUsage, text)
	}
	return outcome.ID(raw), nil
}

// awaitOutcome asks all hosts for the outcome of an event. If wait is true, it waits until all results are known or
// the timeout has passed. With an error, it returns the latest answers.
func (s *session) awaitOutcome(ctx context.Context, id outcome.ID, wait bool) (view outcomeView, err error) {
	if err := s.checkMemberVersions(ctx, outcome.MinVersion); err != nil {
		return view, err
	}
	isSettled := make(map[string]bool)
	isRunning := func(h hostOutcome) bool { return view.States[h.Node].IsPending() && !isSettled[h.Node] }
	for deadline := time.Now().Add(s.timeout); ; {
		all, silent, err := s.queryOutcomes(ctx, []outcome.ID{id})
		if err != nil {
			return view, err
		}
		view.update(all[0], silent)
		switch left := time.Until(deadline); {
		case wait && left > 0 && slices.ContainsFunc(view.Hosts, isRunning):
			options := client.WaitOptions{Limit: left, Reconnect: true, OnVerdict: func(node string, v client.Verdict) {
				if !v.State.IsPending() {
					view.States[node], isSettled[node] = v.State, v.State != verdict.NoHandler
				}
			}}
			if _, err := s.WaitWith(ctx, client.Event{ID: hex.EncodeToString(id[:])}, options); err != nil {
				return view, err
			}
		case wait && left > 0 && len(silent) > 0:
			retry.Sleep(ctx, min(left, missingHostPause))
		default:
			return view, nil
		}
	}
}

// queryOutcomes returns, for each event, the outcomes of all hosts sorted by name. It also returns the hosts that
// did not answer. All members must support the query; see checkVersions.
func (s *session) queryOutcomes(
	ctx context.Context, ids []outcome.ID,
) (all [][]hostOutcome, missing []string, err error) {
	all = make([][]hostOutcome, len(ids))
	asked, err := question.Ask(ctx, s.sendQuestion, question.Outcome{IDs: ids})
	for _, node := range slices.Sorted(maps.Keys(asked.ByHost)) {
		for i, counts := range asked.ByHost[node] {
			all[i] = append(all[i], newHostOutcome(node, counts))
		}
	}
	return all, asked.Silent, err
}

// missingHostPause is the pause between two queries if only silent hosts remain.
const missingHostPause = time.Second

// outcomeTimeout limits the wait for replies to a built-in query. Healthy hosts reply within milliseconds.
const outcomeTimeout = 3 * time.Second

// checkMemberVersions calls checkVersions for the current members. If the client may not list members, it
// returns nil, and only members that support the query will reply.
func (s *session) checkMemberVersions(ctx context.Context, minor int) error {
	answer, err := rpc.CallWithTimeout(ctx, s.timeout, s.ListMembers, new(secgossipv1.ListMembersRequest))
	if exitCode(err) == exitForbidden {
		return nil
	}
	if err != nil {
		return err
	}
	return checkVersions(minor, viewsOf(answer.GetMembers()))
}

// checkVersions returns an error if a member's protocol is older than the given minor version. Such a member
// would not forward the built-in query.
func checkVersions(minor int, members []memberView) error {
	if older := membersOlderThan(minor, members); len(older) > 0 {
		return problem.OldAgent.Wrap(errors.New("some hosts have an older version, which does not support this query"),
			"upgrade secgossip on {}", strings.Join(older, ", "))
	}
	return nil
}

// membersOlderThan returns the members whose protocol version is unknown or older than the given minor version. It
// skips members that have left or were evicted.
func membersOlderThan(minor int, members []memberView) []string {
	return namesWhere(members, func(m memberView) (string, bool) {
		_, text, _ := strings.Cut(m.Protocol, ".")
		version, err := strconv.Atoi(text)
		return safeText(m.Name), !m.isGone() && (err != nil || version < minor)
	})
}

func outcomeRows(hosts []hostOutcome) [][]string {
	return tableOf([]string{"NODE", "WAITING", "RUNS", "FAILURES", "DROPPED", "REMOVED"},
		hosts, func(h hostOutcome) []string {
			return []string{
				safeText(h.Node), fmt.Sprint(h.WaitingCount), fmt.Sprint(h.Runs),
				fmt.Sprint(h.Failures), fmt.Sprint(h.DroppedCount), fmt.Sprint(h.RemovedCount),
			}
		})
}
