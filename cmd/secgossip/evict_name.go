package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// A keeper revokes any name, because another keeper may have issued that name. After a typo, the intended
// identity would stay valid. The functions in this file therefore warn of unknown names.

const unknownNodeWarning = "no node {} has been a member here"

// markUnknown records that the name is unknown. In the warning, {} stands for the name and each command.
func (view *revokedView) markUnknown(warning, name string, commands ...any) {
	view.IsUnknown = true
	view.unknownWarning = problem.Do(warning, append([]any{term.SafeText(name)}, commands...)...)
}

// checkNodeName marks the view if the agent does not know the revoked host. It also checks the member list, because a
// revocation by the root key may lack the key of a known host.
func checkNodeName(ctx context.Context, s *session.Session, view *revokedView, name string) {
	hasKey := func(r revocationView) bool { return r.Kind == "node" && r.Name == name && r.PrincipalKey != "" }
	if slices.ContainsFunc(view.Revocations, hasKey) {
		return
	}
	if members := lists.Convert(fetchMembers(ctx, s), (*secgossipv1.Member).GetName); !slices.Contains(members, name) {
		view.markUnknown(unknownNodeWarning, name)
		view.SimilarName = scalar.NearestWord(name, members)
	}
}

// checkIssuedClient marks the view if this host has an issuing key, but did not issue the revoked client or token.
func (e *env) checkIssuedClient(view *revokedView, name string) {
	home, dir, err := e.homeWithStateDir()
	if err != nil || !home.HasIssuer() {
		return
	}
	tokens, err := home.IssuedTokens(dir, time.Now())
	if err == nil && !slices.ContainsFunc(tokens, func(t *rpcauth.Token) bool { return isNameOfToken(name, t) }) {
		view.markUnknown("{} is not in {}, which lacks the tokens of other keepers and of earlier versions", name,
			problem.Here("secgossip pki list"))
	}
}

// hasRootBan reports whether the root key has banned the node. It reports false if the call fails.
func hasRootBan(ctx context.Context, s *session.Session, name string) bool {
	answer, _ := s.ListRevocations(ctx, new(secgossipv1.ListRevocationsRequest)) // the getter accepts nil
	return slices.ContainsFunc(answer.GetRevocations(), func(r *secgossipv1.Revocation) bool {
		// The root key signs under the second name if the node itself is named root.
		isByRoot := r.GetKeeper() == "root" || r.GetKeeper() == "the-root"
		return isByRoot && r.GetName() == name && !r.GetClient() && r.GetVerb() == "ban"
	})
}

// warnOfName prints the warnings about an unknown name, and about a lifted ban of the root key.
func (e *env) warnOfName(view revokedView, name string) {
	if view.IsUnknown {
		effect := "The name is revoked anyway"
		if len(view.listUnchecked()) == 0 && len(view.check.GetSurvivors()) == 0 {
			effect = "The name is locked out now"
		}
		e.warn("check the name: {}. {}", view.unknownWarning, effect)
	}
	switch view.SimilarName {
	case "":
	case name:
		e.warn("do you mean the other kind? A name without node or client before it means both")
	default:
		e.warn(fmt.Sprintf("do you mean %s?", term.SafeText(view.SimilarName)))
	}
	if view.LiftsRootBan {
		e.warn("the root key had signed this ban. If the ban must stay, run {}",
			problem.Here("secgossip ban node {1} --root-file FILE", term.SafeText(name)))
	}
}
