package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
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
	"github.com/secgossip/secgossip/rpcauth"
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
				hosts, missing, err := s.awaitOutcome(cmd.Context(), id, wait)
				if err != nil {
					return s.explainCallError(err)
				}
				if !slices.ContainsFunc(hosts, func(h hostOutcome) bool { return h != hostOutcome{Node: h.Node} }) {
					e.warn("no host reports a handler for this event: the id is wrong, the event is too old or was " +
						"coalesced, or no handler matches it")
				}
				view := map[string]any{"hosts": hosts, "missing": append([]string{}, missing...)}
				err = e.printResult(view, func(w io.Writer) { writeTable(w, outcomeRows(hosts)) })
				return cmp.Or(err, outcomeError(args[0], hosts, missing))
			})
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all runs have ended")
	return cmd
}

func parseEventID(text string) (id outcome.ID, err error) {
	raw, err := hex.DecodeString(strings.TrimSpace(text))
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%w: event id %.40q: want 32 hexadecimal digits, as event and stream show them",
			errUsage, text)
	}
	return outcome.ID(raw), nil
}

// awaitOutcome queries all hosts for the outcome of an event. If wait is true, it waits until all
// handlers have finished or the timeout has passed.
func (s *session) awaitOutcome(
	ctx context.Context, id outcome.ID, wait bool,
) (hosts []hostOutcome, missing []string, err error) {
	if err := s.checkMemberVersions(ctx, outcome.MinVersion); err != nil {
		return nil, nil, err
	}
	for deadline := time.Now().Add(s.timeout); ; {
		all, missing, err := s.queryOutcomes(ctx, []outcome.ID{id})
		if err != nil {
			return nil, nil, err
		}
		hosts = all[0]
		isRunning := slices.ContainsFunc(hosts, func(h hostOutcome) bool { return h.WaitingCount > 0 })
		left := time.Until(deadline)
		switch {
		case !wait || !isRunning && len(missing) == 0 || ctx.Err() != nil || left <= 0:
			return hosts, missing, nil
		case isRunning:
			event := client.Event{ID: hex.EncodeToString(id[:])}
			if _, err := s.WaitWith(ctx, event, client.WaitOptions{Limit: left}); err != nil {
				return nil, nil, err
			}
		default:
			retry.Sleep(ctx, min(left, missingHostPause))
		}
	}
}

// queryOutcomes returns, for each event, the outcomes of all hosts sorted by name. It also returns the hosts that
// did not answer. All members must support the query; see checkVersions.
func (s *session) queryOutcomes(
	ctx context.Context, ids []outcome.ID,
) (all [][]hostOutcome, missing []string, err error) {
	all = make([][]hostOutcome, len(ids))
	missing, err = s.Ask(ctx, rpcauth.QueryRequest{
		Name: rpcauth.OutcomeQuery, Payload: outcome.EncodeQuestion(ids), Timeout: min(s.timeout, outcomeTimeout),
	}, client.QueryCallbacks{
		Replied: func(r client.Reply) {
			answer, err := outcome.DecodeAnswer(r.Payload, len(ids))
			if r.Kind != client.Answer || err != nil {
				return
			}
			for i, o := range answer {
				all[i] = append(all[i], hostOutcome{
					r.Node, o.WaitingCount, o.Runs, o.Failures, o.DroppedCount, o.RemovedCount, o.MissedCount,
				})
			}
		},
	})
	for _, hosts := range all {
		slices.SortFunc(hosts, func(a, b hostOutcome) int { return strings.Compare(a.Node, b.Node) })
	}
	return all, missing, err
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

// outcomeError returns the error for the exit code of `handlers outcome`.
func outcomeError(id string, hosts []hostOutcome, missing []string) error {
	where := func(holds func(hostOutcome) bool) []string {
		return namesWhere(hosts, func(h hostOutcome) (string, bool) { return h.Node, holds(h) })
	}
	var problems hostProblems
	problems.add("handlers failed on %s", where(func(h hostOutcome) bool { return h.Failures > 0 }),
		"see what they wrote: on that host, {}", problem.OnOther("secgossip handlers runs --event {1}", id))
	problems.add("handlers did not run on %s: too many events waited for them, its client was evicted, "+
		"or a later event or value replaced it",
		where(func(h hostOutcome) bool { return h.DroppedCount > 0 }),
		"fire the event again if it still matters; `queue` in a handler's settings limits the waiting events")
	problems.add("handlers did not run on %s: a reload has removed them",
		where(func(h hostOutcome) bool { return h.RemovedCount > 0 }),
		"fire the event again if other handlers have replaced them")
	problems.add("the agent was restarted before the handlers were done on %s",
		where(func(h hostOutcome) bool { return h.MissedCount > 0 && h.Runs > 0 }),
		"fire the event again if its handlers can be repeated")
	problems.add("%s received it too late: it had expired",
		where(func(h hostOutcome) bool { return h.MissedCount > 0 && h.Runs == 0 }),
		"fire the event again if it still matters; `event --ttl` gives hosts more time")
	if len(problems.texts) > 0 {
		return problems.asError(nil)
	}
	missing = append(missing, where(func(h hostOutcome) bool { return h.WaitingCount > 0 })...)
	return silentNodesError(missing, "their handlers may still run: ask again, or look at these hosts")
}

// hostProblems collects the problems of an event, each with its hosts and a hint.
type hostProblems struct {
	texts []string
	hints []problem.Fix
}

// add records a problem unless nodes is empty, and reports whether it did. The %s in text receives the node names.
func (p *hostProblems) add(text string, nodes []string, next string, args ...any) bool {
	if len(nodes) > 0 {
		p.texts = append(p.texts, fmt.Sprintf(text, strings.Join(nodes, ", ")))
		p.hints = append(p.hints, problem.Do(next, args...))
	}
	return len(nodes) > 0
}

// asError combines all problems into one error, which wraps kind unless kind is nil.
func (p *hostProblems) asError(kind error) error {
	err := errors.New(strings.Join(p.texts, "; "))
	if kind != nil {
		err = fmt.Errorf("%w: %w", kind, err)
	}
	return problem.New(err, "{}", problem.Join("\n", p.hints...))
}
