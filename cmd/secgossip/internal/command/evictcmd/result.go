package evictcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/secgossip"
)

// judgeRevocation prints the gaps in the agent's check, and returns the error for the exit code. isUnknown is true if
// no host or client with the name is known. Call it last, because it prints the last line about an unknown name.
func (c *revokeCommand) judgeRevocation(
	ctx context.Context, s *session.Session, view revokedView, isUnknown bool,
) error {
	if c.verb() == secgossip.VerbUnban {
		return view.asError()
	}
	c.warnOfRemainders(view)
	if view.IsUnknown {
		if err := c.checkTokenOrKey(ctx, s); err != nil {
			return err
		}
		c.showLikelyCommand(view)
	}
	check := view.check
	switch {
	case len(check.GetSurvivors()) > 0:
		names := lists.Convert(check.GetSurvivors(), func(one *secgossipv1.Enrollment) string {
			return cluster.KindText(one.GetClient()) + " " + term.SafeText(one.GetName())
		})
		return problem.New(fmt.Errorf("these identities stay valid: %s: %s",
			strings.Join(slices.Compact(names), ", "), term.SafeText(check.GetRefusal())),
			"repeat the command at a keeper, or end each identity with {}, which depends on no date",
			problem.OnKeeper("secgossip ban NAME"))
	case c.isRecursive && check.GetIsPartial():
		return errors.Join(view.asError(), problem.New(
			fmt.Errorf("invited identities may stay valid, because the list of enrollments is partial%.0w",
				session.ErrNotReached),
			"only a trust list ends all clients: see {}", problem.Here("secgossip help evict")))
	case (c.isRecursive || isUnknown) && len(check.GetSilent()) > 0:
		return errors.Join(view.asError(), problem.New(
			fmt.Errorf("identities may stay valid, because these keepers did not answer: %s%.0w",
				term.SafeText(strings.Join(check.GetSilent(), ", ")), session.ErrNotReached),
			"repeat the command when they are back and upgraded. If a keeper is gone for good, run {}",
			problem.OnKeeper("secgossip evict {1}", term.SafeText(check.GetSilent()[0]))))
	}
	return view.asError()
}

// warnOfRemainders names the records that were not checked, the client that stays, and the time when the name is free.
func (c *revokeCommand) warnOfRemainders(view revokedView) {
	e, name := c.e, term.SafeText(c.req.GetName())
	for _, gap := range view.listUnchecked() {
		e.Warn("not checked: {}", gap)
	}
	if len(view.SilentKeepers) > 0 {
		e.Warn("cannot list the hosts and clients that {} has invited through {}: status warns until this keeper "+
			"has checked them. If it has an older version, run this again later",
			name, term.SafeText(strings.Join(view.SilentKeepers, ", ")))
	}
	if view.check.GetClientStays() && !view.IsUnknown {
		e.Warn("client {} stays valid. {} ends it", name, problem.Here("secgossip evict client {1}", name))
	}
	for _, r := range view.Revocations {
		if r.Name == c.req.GetName() && r.Verb == secgossip.VerbEvict && r.IssuedBefore.Sub(r.IssuedAt) > time.Second {
			e.Warn("the name {} is free from {} UTC", name, r.IssuedBefore.Add(time.Second).UTC().Format(time.DateTime))
			return
		}
	}
}

// listUnchecked describes the records that the agent has not compared with the revocations.
func (view *revokedView) listUnchecked() (gaps []string) {
	check := view.check
	if check == nil {
		return []string{"the effect, because that agent is older, or no longer accepts this client"}
	}
	if check.GetLacksEnrollments() {
		gaps = append(gaps, "the enrollments, because that agent is not a keeper")
	}
	if len(check.GetSilent()) > 0 {
		gaps = append(gaps, "the latest enrollments of "+term.SafeText(strings.Join(check.GetSilent(), ", ")))
	}
	if check.GetIsPartial() {
		gaps = append(gaps, "the enrollments that an overflow of their list has dropped")
	}
	if check.GetLacksToken() {
		gaps = append(gaps, "this token, because only the keeper that has issued it can check it")
	}
	return gaps
}

// mergeChecks combines the check of a node with the later check of its client.
func mergeChecks(node, client *secgossipv1.RevocationCheck) *secgossipv1.RevocationCheck {
	if client != nil {
		client.Survivors = append(node.GetSurvivors(), client.GetSurvivors()...)
		client.Refusal = cmp.Or(node.GetRefusal(), client.GetRefusal())
	}
	return client
}

// asError returns the error for the exit code.
func (view *revokedView) asError() error {
	err := session.SilentNodesError(view.MissingNodes,
		"nodes that come back learn of it from the first member they meet. Until then, a keeper among them can still "+
			"issue identities: if it runs but is cut off, close its ports")
	if len(view.AcceptedBy) > 0 {
		err = errors.Join(problem.New(
			fmt.Errorf("%w: %s", session.ErrIssuerAccepted, term.SafeText(strings.Join(view.AcceptedBy, ", "))),
			"upgrade secgossip there: until then, an attacker with that keeper's key can add hosts through these "+
				"members"), err)
	}
	return err
}
