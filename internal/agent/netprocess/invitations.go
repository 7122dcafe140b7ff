package netprocess

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/service"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// closedInvitationProblems returns advice for each shared invitation that an eviction has closed. The advice
// ends when this keeper has an open invitation for the same names. It is needed because an eviction at
// another keeper cannot list this keeper's invitations in its result.
func (p *process) closedInvitationProblems() (all []problem.Problem) {
	pending := service.PendingInvitations(p.runner.Invitations(), p.identity.Trust, time.Now())
	for _, invitation := range pending {
		isOpen := func(other link.Invitation) bool { return other.Name == invitation.Name && other.ClosedReason == "" }
		if invitation.Hosts > 0 && !slices.ContainsFunc(pending, isOpen) {
			id := rpcauth.InvitationName(invitation.Host)
			all = append(all,
				problem.InvitationClosed.New(id, invitation.Name, invitation.ClosedReason, invitation.Hosts))
		}
	}
	return all
}
