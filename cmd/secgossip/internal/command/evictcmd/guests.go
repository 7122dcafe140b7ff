package evictcmd

import (
	"context"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// Only a client invites. So `evict node NAME --with-invited` leaves the guests of the client NAME valid.

// listGuests returns the valid hosts and clients that the client with the revoked name has invited, directly or
// indirectly. It returns nothing unless an administrator calls a keeper.
func (c *revokeCommand) listGuests(ctx context.Context) (guests []string) {
	var answer *secgossipv1.ListEnrollmentsResponse
	// The revocation reports an unreachable agent.
	_ = c.e.CallAgent(ctx, func(ctx context.Context, s *session.Session) (err error) {
		if s.IsGranted(rpcauth.Admin) {
			answer, err = s.ListEnrollments(ctx, new(secgossipv1.ListEnrollmentsRequest))
		}
		return err
	})
	inviters := []string{c.req.GetName()}
	for i := 0; i < len(inviters); i++ {
		for _, guest := range answer.GetEnrollments() {
			if guest.GetBy() != inviters[i] {
				continue
			}
			if guest.GetClient() && !slices.Contains(inviters, guest.GetName()) {
				inviters = append(inviters, guest.GetName())
			}
			if !guest.GetRevoked() {
				guests = append(guests, cluster.KindText(guest.GetClient())+" "+term.SafeText(guest.GetName()))
			}
		}
	}
	slices.Sort(guests)
	return slices.Compact(guests)
}

// warnOfStayingGuests names the guests of the client with the node's name, and the command that evicts them.
func (c *revokeCommand) warnOfStayingGuests(guests []string) {
	name := c.req.GetName()
	subject := "any identities invited by client " + name + " remain valid"
	if len(guests) > 0 {
		subject = "these identities invited by client " + name + " remain valid: " + term.JoinHosts(guests)
	}
	c.e.Warn("--with-invited has no effect on a host, so {}. To evict them, run {}", subject,
		problem.Here("secgossip evict client {1} --with-invited", name))
}
