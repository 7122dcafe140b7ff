package setupcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// checkValidity returns a usage error if keepers would refuse an invitation that is valid for this long.
func checkValidity(valid time.Duration, client bool) error {
	switch {
	case valid < time.Minute || valid > enroll.MaxLife:
		return fmt.Errorf("%w: --valid %s: must be between 1m and %s",
			session.ErrUsage, scalar.FormatDuration(valid), scalar.FormatDuration(enroll.MaxLife))
	case client && valid > enroll.Life:
		return fmt.Errorf("%w: --valid: a client invitation can be valid for at most %s",
			session.ErrUsage, scalar.FormatDuration(enroll.Life))
	}
	return nil
}

// prepareSharedInvitation checks an invitation for several hosts and sets its name pattern from args. The
// default pattern is "*".
func prepareSharedInvitation(order *rpcauth.Invitation, args []string, client bool) error {
	order.Names = "*"
	if len(args) == 1 {
		order.Names = args[0]
	}
	switch {
	case client:
		return fmt.Errorf("%w: --hosts cannot be used with --client: each client needs its own invitation",
			session.ErrUsage)
	case order.Hosts < 1 || order.Hosts > rpcauth.MaxHosts:
		return fmt.Errorf("%w: --hosts %d: must be between 1 and %d", session.ErrUsage, order.Hosts, rpcauth.MaxHosts)
	case len(args) > 1, order.Names == "":
		return fmt.Errorf("%w: --hosts takes a single name pattern, such as 'web-*'", session.ErrUsage)
	}
	return nil
}

// IsInvitationUnknown reports whether this keeper lists no invitation with the id. It reports false if the client may
// not list invitations.
func IsInvitationUnknown(ctx context.Context, s *session.Session, id string) bool {
	answer, err := s.ListInvitations(ctx, &secgossipv1.ListInvitationsRequest{})
	isThis := func(invitation *secgossipv1.OpenInvitation) bool { return invitation.GetId() == id }
	return err == nil && !slices.ContainsFunc(slices.Concat(answer.GetInvitations(), answer.GetClosed()), isThis)
}

// WarnOfOpenInvitations names the invitations at this keeper with which an evicted name can enroll again. An eviction
// leaves them open, because they may be for the successor.
func WarnOfOpenInvitations(ctx context.Context, e *cli.Env, s *session.Session, name string) {
	answer, _ := s.ListInvitations(ctx, &secgossipv1.ListInvitationsRequest{}) // the getter accepts nil
	for _, invitation := range answer.GetInvitations() {
		if id := invitation.GetId(); invitation.GetName() == name && rpcauth.IsInvitation(id) {
			e.Warn("an invitation for {} is still open. To close it, run {}", term.SafeText(name),
				problem.Here("secgossip evict {1}", term.SafeText(id)))
		}
	}
}

// OpenInvitationView is an invitation in the JSON output of `invite --list` and `evict`.
type OpenInvitationView struct {
	ID        string    `json:"id"`
	Kind      string    `json:"kind"`
	Name      string    `json:"name"`
	Hosts     int       `json:"hosts"`
	UsedCount int       `json:"used"`
	Inviter   string    `json:"by"`
	ExpiresAt time.Time `json:"expires"`

	ClosedReason string `json:"closed_reason,omitempty"`
	Replacement  string `json:"replacement,omitempty"` // command that creates a similar invitation
}

// ViewOfInvitation returns the output for an invitation that a keeper has listed.
func ViewOfInvitation(invitation *secgossipv1.OpenInvitation) OpenInvitationView {
	view := OpenInvitationView{
		ID: invitation.GetId(), Kind: cluster.KindText(invitation.GetClient()),
		Name: invitation.GetName(), Hosts: int(invitation.GetHosts()),
		UsedCount: int(invitation.GetUsed()), Inviter: invitation.GetBy(), ExpiresAt: invitation.GetEnds().AsTime(),
		ClosedReason: invitation.GetClosedReason(),
	}
	if view.ClosedReason != "" {
		view.Replacement = view.buildReplacement(invitation.GetAgain(), time.Now())
	}
	return view
}

// buildReplacement returns the command that creates a similar invitation. It rounds the remaining time up to days. The
// agent also sends such a command, but a stolen host could put any text there.
func (view OpenInvitationView) buildReplacement(isRepeat bool, now time.Time) string {
	const day = 24 * time.Hour
	command, name := "secgossip invite", shell.Quote(term.SafeText(strings.TrimLeft(view.Name, "-")))
	if isRepeat {
		return fmt.Sprintf("%s client %s --again --grant GRANT", command, name)
	}
	if view.Kind == pki.KindClient.String() {
		return fmt.Sprintf("%s client %s --grant GRANT", command, name)
	}
	if _, err := pki.ParseName(view.Name); err != nil || view.Hosts > 1 { // the name is a pattern
		command += fmt.Sprintf(" --hosts %d", view.Hosts)
	}
	if remaining := view.ExpiresAt.Sub(now); remaining > time.Hour {
		command += fmt.Sprintf(" --valid %dd", (remaining-pki.Tolerance)/day+1)
	}
	return command + " " + name
}

// ShowClosedInvitations prints why each invitation is closed, and the command for a new invitation.
func ShowClosedInvitations(e *cli.Env, w io.Writer, closed []OpenInvitationView) {
	for _, invitation := range closed {
		fmt.Fprint(w, e.Hint("\n{} for {} is closed, because {}.\n  To create a new invitation, run {}\n",
			term.SafeText(invitation.ID),
			term.SafeText(invitation.Name), term.SafeText(invitation.ClosedReason),
			problem.Here(invitation.Replacement)))
	}
}

// listInvitations prints the invitations that can still be used at a keeper, and the invitations that a
// revocation has closed.
func listInvitations(ctx context.Context, e *cli.Env) error {
	return e.CallAgent(ctx, func(ctx context.Context, s *session.Session) error {
		answer, err := s.ListInvitations(ctx, &secgossipv1.ListInvitationsRequest{})
		if err != nil {
			return err
		}
		return printInvitationList(e, answer)
	})
}

func printInvitationList(e *cli.Env, answer *secgossipv1.ListInvitationsResponse) error {
	views := lists.Convert(answer.GetInvitations(), ViewOfInvitation)
	closed := lists.Convert(answer.GetClosed(), ViewOfInvitation)
	return e.PrintResult(map[string][]OpenInvitationView{"invitations": views, "closed": closed}, func(w io.Writer) {
		defer ShowClosedInvitations(e, w, closed)
		if len(views) == 0 {
			fmt.Fprintln(w, "This keeper has no open invitations. To check the other keepers, use --rpc-addr.")
			return
		}
		term.WriteTable(w, term.TableOf([]string{"ID", "KIND", "NAME", "HOSTS", "USED", "UNTIL", "INVITED BY"},
			views, func(invitation OpenInvitationView) []string {
				return []string{
					term.SafeText(invitation.ID), invitation.Kind, term.SafeText(invitation.Name),
					strconv.Itoa(invitation.Hosts),
					strconv.Itoa(invitation.UsedCount), scalar.FormatDate(invitation.ExpiresAt),
					term.SafeText(invitation.Inviter),
				}
			}))
		fmt.Fprintln(w, "\n"+e.Hint("To close an invitation, run {}.", problem.Here("secgossip evict ID")))
	})
}
