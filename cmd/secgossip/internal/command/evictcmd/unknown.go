package evictcmd

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/command/pkicmd"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file finds the command that the user has probably meant with an unknown name.

// minKeyDigits is the minimum number of hexadecimal digits that identify a key. Fewer digits may match by chance.
const minKeyDigits = 8

// showLikelyCommand prints the last line about an unknown name.
func (c *revokeCommand) showLikelyCommand(view revokedView) {
	next := problem.Do("Find the name with {}.", problem.Here("secgossip pki list"))
	if _, err := pki.ParseName(view.SimilarName); err == nil { // a host must not put a flag into the command
		next = problem.Do("Did you mean {}?", c.buildCommandFor(view.SimilarName))
	}
	if rpcauth.IsInvitation(c.req.GetName()) {
		next = problem.Do("If another keeper created this invitation, it will still be closed. "+
			"To check, run {} against that keeper.", problem.Here("secgossip invite --list"))
	}
	if rpcauth.IsTokenName(c.req.GetName()) {
		next = problem.Do("If the token exists, it is now revoked. {}", next)
	}
	if c.e.JSON {
		c.e.Warn("nothing known was locked out. {}", next)
	}
	c.e.PrintText("Nothing known was locked out. %s", c.e.LocalizeHint(next))
}

// buildCommandFor returns the user's command with a similar name. If the name is the same, the kind was wrong.
func (c *revokeCommand) buildCommandFor(name string) problem.Fix {
	verb, isClient, isHost := c.verb(), c.req.GetClient(), c.isHostOnly
	if name == c.req.GetName() {
		isClient, isHost = isHost, isClient
	}
	switch {
	case isClient:
		return problem.Here("secgossip {1} client {2}", verb, name)
	case isHost:
		return problem.Here("secgossip {1} node {2}", verb, name).Map(c.addRootFlags)
	}
	return problem.Here("secgossip {1} {2}", verb, name).Map(c.addRootFlags)
}

// cutTokenOrKey returns the digits of a name that begins with "token." or "key.".
func cutTokenOrKey(name string) (digits string, ok bool) {
	prefix, digits, ok := strings.Cut(name, ".")
	return digits, ok && (prefix == "token" || prefix == "key")
}

// checkTokenOrKey returns an error if an unknown name holds the digits of a known key, or an ID that no token can have.
func (c *revokeCommand) checkTokenOrKey(ctx context.Context, s *session.Session) error {
	verb, name := c.verb(), c.req.GetName()
	digits, ok := cutTokenOrKey(name)
	if !ok {
		return nil
	}
	known := listKeyHolders(ctx, c.e, s)
	holder := slices.IndexFunc(known, func(one pkicmd.IdentityView) bool {
		return len(digits) >= minKeyDigits && strings.HasPrefix(one.Fingerprint, strings.ToLower(digits))
	})
	id, err := hex.DecodeString(digits)
	switch {
	case slices.ContainsFunc(known, func(one pkicmd.IdentityView) bool { return one.Name == name }):
		return nil
	case holder >= 0:
		kind, holderName := known[holder].Kind, term.SafeText(known[holder].Name)
		return problem.New(fmt.Errorf("nothing has changed for %s %s: %.80q refers to its key, but %s expects a name",
			kind, holderName, name, verb), "run {}", problem.Here("secgossip {1} {2} {3}", verb, kind, holderName))
	case rpcauth.IsTokenName(name) && (err != nil || len(id) != len(rpcauth.Token{}.ID)):
		return problem.New(
			fmt.Errorf("invalid token ID %.80q: expected 32 hexadecimal digits", digits),
			"copy the ID from the TOKEN column of {}. If that column is empty, run {}",
			problem.Here("secgossip pki list"), problem.Here("secgossip {1} client NAME", verb))
	}
	return nil
}

// listKeyHolders returns the hosts and clients that this client may list. It ignores failed calls.
func listKeyHolders(ctx context.Context, e *cli.Env, s *session.Session) (all []pkicmd.IdentityView) {
	enrolled, _ := s.ListEnrollments(ctx, new(secgossipv1.ListEnrollmentsRequest)) // the getter accepts nil
	for _, enrollment := range enrolled.GetEnrollments() {
		all = append(all, pkicmd.EnrolledView(enrollment))
	}
	for _, member := range cluster.FetchMembers(ctx, s) {
		all = append(all, pkicmd.IdentityView{
			Kind: "node", Name: member.GetName(), Fingerprint: member.GetPrincipalKey(),
		})
	}
	for _, token := range listIssuedTokens(e) {
		all = append(all, pkicmd.IdentityView{
			Kind: "client", Name: string(token.Subject), Fingerprint: pkiflag.Fingerprint(token.Key),
		})
	}
	return slices.DeleteFunc(all, func(one pkicmd.IdentityView) bool {
		_, err := pki.ParseName(one.Name) // a host must not put a flag into a command
		return err != nil
	})
}
