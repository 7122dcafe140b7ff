package netprocess

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/service"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// closedInvitationProblems returns advice for each shared invitation that an eviction has closed, until the keeper has
// an open invitation for the same names. An eviction at another keeper cannot report the invitation.
func (p *process) closedInvitationProblems() (all []problem.Problem) {
	pending := service.PendingInvitations(p.runner.Invitations(), p.identity.Trust, time.Now())
	for _, one := range pending {
		isOpen := func(other link.Invitation) bool { return other.Name == one.Name && other.ClosedReason == "" }
		if one.Hosts > 0 && !slices.ContainsFunc(pending, isOpen) {
			id := rpcauth.InvitationName(one.Host)
			all = append(all, problem.InvitationClosed.New(id, one.Name, one.ClosedReason, one.Hosts))
		}
	}
	return all
}
