package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/doctor"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
)

// errUnhealthy is returned if the cluster has a problem that an operator must fix.
var errUnhealthy = errors.New("the cluster needs attention")

// waitPollInterval is the polling interval of --wait.
const waitPollInterval = 200 * time.Millisecond

func newStatusCmd(e *env) *cobra.Command {
	var wait string
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the health of the cluster",
		Example: "  secgossip status --wait converged --timeout 1m",
		RunE: func(cmd *cobra.Command, _ []string) error {
			reached, err := conditionFor(wait)
			if err != nil {
				return err
			}
			deadline := time.Now().Add(e.timeout)
			if wait == "upgraded" {
				e.awaitUpgradedAgent(cmd.Context(), deadline)
			}
			s, err := e.connectWithSocket()
			if err != nil {
				return err
			}
			defer s.Close()
			view, err := s.waitUntil(cmd.Context(), deadline, reached)
			if own := e.socketAfter(err); own != nil {
				defer own.Close()
				s = own
				view, err = s.waitUntil(cmd.Context(), deadline, reached)
			}
			// The agent is reachable, but no longer trusted.
			if err = s.explainCallError(err); errors.Is(err, pki.ErrExpired) || errors.Is(err, pki.ErrRevoked) {
				return problem.New(fmt.Errorf("%w: %v", errUnhealthy, err), "{}", hintOf(err))
			}
			if err != nil {
				return err
			}
			if len(view.Warnings) > 0 {
				e.warnOfStrandedValues(cmd.Context(), s, 0)
			}
			e.addClientExpiryWarning(s, &view)
			doctor.FormatHints(e.localizeHint, view.Warnings, view.HeldBack, view.Advice)
			if err := e.printResult(view, func(w io.Writer) { describeHealth(w, view) }); err != nil {
				return err
			}
			switch {
			case wait == "":
				return view.asError()
			case !reached(view):
				return view.timeoutError(wait, e.timeout)
			}
			return nil // the condition of --wait is met
		},
	}
	cmd.Flags().StringVar(&wait, "wait", "", "first wait for `WHAT`: converged, upgraded, rotated or evicted=NAME")
	return cmd
}

// conditionFor returns the condition for a value of --wait. The condition for an empty value is always true.
func conditionFor(word string) (func(healthView) bool, error) {
	switch word {
	case "":
		return func(healthView) bool { return true }, nil
	case "converged":
		return healthView.isConverged, nil
	case "upgraded":
		return func(v healthView) bool { return v.isUpgraded() && v.isConverged() }, nil
	case "rotated":
		var first uint64
		return func(v healthView) bool {
			if first == 0 {
				first = v.Epoch
			}
			return v.Epoch > first
		}, nil
	}
	if name, ok := strings.CutPrefix(word, "evicted="); ok && name != "" {
		return func(v healthView) bool {
			return slices.Contains(v.evictedNames, name) && len(v.BehindNodes) == 0 && !v.mayBeCutOff()
		}, nil
	}
	return nil, fmt.Errorf("%w: --wait %q: use converged, rotated or evicted=NAME; after an upgrade, use upgraded",
		errUsage, word)
}

// isConverged reports whether the agent is a member, reaches all live members, and shares its epoch with
// them. After a theft, that epoch must be newer than the trust list.
func (v healthView) isConverged() bool {
	return !v.isStopping && !v.mayBeCutOff() && !v.isKeyExposed &&
		v.Epoch > 0 && len(v.BehindNodes) == 0 && len(v.SilentNodes) == v.Members["failed"]
}

// isUpgraded reports whether the agent has the version of this program and is not about to end.
func (v healthView) isUpgraded() bool { return v.release == release() && !v.isStopping }

// awaitUpgradedAgent waits until an agent with the version of this program answers, or until the deadline. It connects
// again for each attempt, because the agent restarts meanwhile. The caller's next call reports any error.
func (e *env) awaitUpgradedAgent(ctx context.Context, deadline time.Time) {
	for time.Now().Before(deadline) {
		var view healthView
		s, err := e.connectWithSocket()
		if err == nil {
			view, _, err = s.healthAndMembers(ctx)
			err = s.explainCallError(err)
			s.Close()
		}
		isHopeless := errors.Is(err, errUsage) || exitCode(err) == exitForbidden
		if view.isUpgraded() || isHopeless || !retry.Sleep(ctx, waitPollInterval) {
			return
		}
	}
}

// waitUntil polls the agent until reached returns true or until the time end. It returns the last view.
func (s *session) waitUntil(ctx context.Context, end time.Time, reached func(healthView) bool) (healthView, error) {
	for {
		view, _, err := s.healthAndMembers(ctx)
		if err != nil || reached(view) || time.Now().Add(waitPollInterval).After(end) {
			return view, err
		}
		if !retry.Sleep(ctx, waitPollInterval) {
			return view, ctx.Err()
		}
	}
}

// asError returns the error for the exit code, or nil if the cluster is healthy. A problem that needs an
// operator takes precedence over unreachable nodes.
func (v healthView) asError() error {
	if len(v.Warnings) == 0 {
		return nil
	}
	worst, kind := v.Warnings[0], errNotReached
	if i := slices.IndexFunc(v.Warnings, func(w doctor.Finding) bool { return !w.IsUnanswered }); i >= 0 {
		worst, kind = v.Warnings[i], errUnhealthy
	}
	return problem.New(fmt.Errorf("%w: %s", kind, worst.Description), "{}", worst.Fix)
}

func (v healthView) timeoutError(wait string, timeout time.Duration) error {
	err := fmt.Errorf("not %s within %s", wait, timeout)
	switch {
	case v.isStopping:
		return problem.New(fmt.Errorf("%w: the agent is stopping", err),
			"running handlers delay a stop by up to a minute; use --timeout to wait longer")
	case wait == "upgraded" && !v.isUpgraded():
		return problem.New(fmt.Errorf("%w: the agent runs another version than %s", err, release()),
			"restart the agent: {}", problem.Here("systemctl restart secgossip"))
	case wait != "rotated" && v.mayBeCutOff():
		silent := strings.Join(v.SilentNodes, ", ")
		return problem.New(fmt.Errorf("%w: %w: this host may be cut off from %s", errNotReached, err, silent),
			"{} tests the network of this host; if those hosts are gone for good, remove each with {}",
			problem.Here("secgossip doctor"), problem.Here("secgossip force-leave NAME"))
	case (wait == "converged" || wait == "upgraded") && v.isKeyExposed:
		return problem.New(fmt.Errorf("%w: the gossip key in use is from before the trust list", err),
			"run {} on a keeper that is not too old for trust lists", problem.Here("secgossip keys rotate"))
	case wait == "converged" || wait == "upgraded":
		err = fmt.Errorf("%w: not converged within %s: %s",
			errNotReached, timeout, strings.Join(slices.Concat(v.SilentNodes, v.BehindNodes), ", "))
	}
	return problem.New(err, "{} shows each node; use --timeout to wait longer", problem.Here("secgossip keys status"))
}

// membersText formats the number of members for each status. It omits the short-lived statuses suspect and
// leaving if their count is zero.
func membersText(count map[string]int) string {
	var parts []string
	for _, status := range statuses {
		if n := count[status]; n > 0 || status != "suspect" && status != "leaving" {
			parts = append(parts, fmt.Sprintf("%d %s", n, status))
		}
	}
	return strings.Join(parts, ", ")
}

// clockText describes the offset between the agent's clock and the clocks of the other members.
func (v healthView) clockText() string {
	if v.isAlone {
		return "not compared: no other member is alive"
	}
	return fmt.Sprintf("%d s from the cluster's", v.ClockOffsetS)
}

// summaryText returns a one-line summary for a cluster without warnings. It returns "" if the cluster has warnings,
// or has advice and no suspected member.
func (v healthView) summaryText() string {
	suspects := v.Members["suspect"]
	switch {
	case len(v.Warnings) > 0:
		return ""
	case suspects > 0:
		return fmt.Sprintf("No answer yet from %d of the members: look again in some seconds.", suspects)
	case len(v.Advice) > 0:
		return ""
	}
	return "All is well."
}

func describeHealth(w io.Writer, v healthView) {
	epoch := "none yet"
	if v.Epoch > 0 {
		epoch = fmt.Sprintf("%d, in use for %s", v.Epoch, time.Duration(v.AgeSeconds)*time.Second)
	}
	writeTable(w, [][]string{
		{"cluster", safeText(v.Cluster)},
		{"node", safeText(v.Node)},
		{"members", membersText(v.Members)},
		{"epoch", epoch},
		{"acting keeper", safeText(cmp.Or(v.Keeper, "NONE"))},
		{"clock", v.clockText()},
	})
	if calm := v.summaryText(); calm != "" {
		fmt.Fprintf(w, "\n%s\n", calm)
	}
	for _, warning := range v.Warnings {
		fmt.Fprintf(w, "\nWARNING: %s.\n  next: %s\n", safeText(warning.Description), safeText(warning.NextStep))
	}
	for _, advice := range v.Advice {
		fmt.Fprintf(w, "\nTO DO: %s.\n  next: %s\n", safeText(advice.Description), safeText(advice.NextStep))
	}
	if len(v.VanishedNodes) > 0 {
		fmt.Fprintf(w, "\nNote: %s.\n", vanishedText(v.VanishedNodes))
	}
	// Group the features by hint, because one upgrade enables several features.
	byNext := make(map[string]string)
	for _, feature := range v.HeldBack {
		byNext[feature.NextStep] += fmt.Sprintf("Note: %s.\n", safeText(feature.Description))
	}
	for _, next := range slices.Sorted(maps.Keys(byNext)) {
		fmt.Fprintf(w, "\n%s  next: %s\n", byNext[next], safeText(next))
	}
}
