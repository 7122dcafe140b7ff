package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

func newInviteCmd(e *env) *cobra.Command {
	order := rpcauth.Invitation{Kind: pki.KindNode}
	var client, list bool
	var grants []string
	var valid time.Duration
	cmd := &cobra.Command{
		Use:   "invite [client] NAME...",
		Short: "Create an invitation for a host or client",
		Example: `  secgossip invite web-2
  secgossip invite web-2 | ssh root@web-2 secgossip enroll
  secgossip invite client alice --grant members:read --grant 'event:deploy-*'
  secgossip invite --hosts 20 --valid 7d 'web-*'
  secgossip invite --list`,
		Args: func(cmd *cobra.Command, args []string) error {
			if list || order.Hosts != 0 {
				return nil
			}
			return usageArgs(cobra.MinimumNArgs(1))(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if list {
				if len(args) > 0 {
					return fmt.Errorf("%w: --list takes no NAME", session.ErrUsage)
				}
				return e.callAgent(cmd.Context(), e.listInvitations)
			}
			if isKind := len(args) > 1 && args[0] == "client" && !client; isKind && len(grants) > 0 {
				client, args = true, args[1:]
			} else if isKind {
				e.warn("this invites a host that is called client, too. To invite a client, list its permissions with " +
					"--grant")
			}
			if err := checkValidity(valid, client); err != nil {
				return err
			}
			if order.Hosts != 0 {
				if err := prepareSharedInvitation(&order, args, client); err != nil {
					return err
				}
				return e.printInvitations(cmd.Context(), order, []pki.Name{""}, valid)
			}
			var names []pki.Name
			for _, arg := range args {
				name, err := parseName("name", arg)
				if err != nil {
					return err
				}
				names = append(names, name)
			}
			if err := checkLifetime(order.Life); err != nil && order.Life != 0 {
				return err
			}
			if client != (len(grants) > 0) {
				return fmt.Errorf("%w: --client and --grant go together: a client needs a right, and a node has none",
					session.ErrUsage)
			}
			if client {
				var err error
				if order.Grants, err = parseGrants(grants, names...); err != nil {
					return err
				}
				order.Kind = pki.KindClient
			}
			return e.printInvitations(cmd.Context(), order, names, valid)
		},
	}
	cmd.Flags().BoolVar(&client, "client", false, "invite clients instead of hosts")
	cmd.Flags().IntVar(&order.Hosts, "hosts", 0,
		fmt.Sprintf("create one invitation for this `NUMBER` of new hosts, at most %d", rpcauth.MaxHosts))
	cmd.Flags().DurationVar(&valid, "valid", enroll.Life,
		fmt.Sprintf("keep the invitation valid for this `DURATION`, at most %.0fd", enroll.MaxLife.Hours()/24))
	cmd.Flags().BoolVar(&list, "list", false, "list the open invitations of this keeper")
	cmd.Flags().StringArrayVar(&grants, "grant", nil, "give the client the permission `GRANT`; repeatable")
	cmd.Flags().DurationVar(&order.Life, "life", 0, "let a client expire after this `DURATION`, at least 5m. For a node, set the lifetime of each renewed certificate (default 30 days)")
	return cmd
}

// parseGrants parses the values of --grant. It returns a usage error if a value is invalid, or if the token of one of
// the clients would be too long.
func parseGrants(texts []string, clients ...pki.Name) ([]rpcauth.Grant, error) {
	grants, err := rpcauth.ParseGrants(texts)
	if err != nil {
		return nil, fmt.Errorf("%w: --grant: %w", session.ErrUsage, err)
	}
	for _, client := range clients {
		if err := rpcauth.CheckTokenSize(client, grants); err != nil {
			return nil, problem.New(fmt.Errorf("%w: --grant: %w", session.ErrUsage, err),
				"replace several names by a glob, as in --grant 'event:deploy-*'")
		}
	}
	return grants, nil
}

// invitationView is a new invitation in the JSON output of `invite`.
type invitationView struct {
	Name       string    `json:"name"`
	Invitation string    `json:"invitation"`
	ExpiresAt  time.Time `json:"expires"`
	ID         string    `json:"id"`
	Hosts      int       `json:"hosts"`

	addresses []netip.AddrPort // addresses of the keeper
}

// printInvitations prints an invitation for each name that the keeper accepts. The error lists the refused names.
func (e *env) printInvitations(
	ctx context.Context, order rpcauth.Invitation, names []pki.Name, valid time.Duration,
) error {
	var views []invitationView
	var refused refusals
	if err := e.callAgent(ctx, func(ctx context.Context, s *session.Session) (err error) {
		views, refused, err = inviteAll(ctx, s, order, names, valid)
		return err
	}); err != nil {
		return err
	}
	if len(views) == 0 {
		return refused.asError()
	}
	e.recordChange("%d hosts were invited", len(views))
	return errors.Join(e.printResult(map[string][]invitationView{"invitations": views}, func(w io.Writer) {
		for _, view := range views {
			if len(names) == 1 {
				fmt.Fprintln(w, view.Invitation)
			} else {
				fmt.Fprintln(w, view.Name, view.Invitation)
			}
		}
		if addr := firstIfAllPrivate(views[0].addresses); addr.IsValid() {
			fmt.Fprintf(e.stderr, "The invitation points to %s, which other networks cannot reach. For a host there, first set `advertise` in config.yaml to the public address of this keeper, and restart its agent.\n", addr)
		}
		e.printInvitationUsage(views[0])
	}), refused.asError())
}

// printInvitationUsage explains on stderr how to use an invitation and when it expires. A line in a pipe
// needs no pasting.
func (e *env) printInvitationUsage(view invitationView) {
	ends := view.ExpiresAt.Local().Format("15:04 MST")
	if time.Until(view.ExpiresAt) > 12*time.Hour {
		ends = view.ExpiresAt.Local().Format("2006-01-02 15:04 MST")
	}
	if _, isTerminal := term.TerminalOf(e.stdout); isTerminal && view.Hosts <= 1 {
		fmt.Fprint(e.stderr, "Run `secgossip enroll` there and paste the line. ")
	}
	switch {
	case view.Hosts > 1:
		fmt.Fprintf(e.stderr, "Run `secgossip enroll` on each host and give it the line. Until %s it serves %d new hosts, and anyone who reads it can add a host. To close it earlier: `secgossip evict %s`\n", ends, view.Hosts, view.ID)
	case time.Until(view.ExpiresAt) > enroll.Life:
		fmt.Fprintf(e.stderr, "The invitation ends at %s. It works once, for anyone who reads it. "+
			"To close it earlier: `secgossip evict %s`\n", ends, view.ID)
	default:
		fmt.Fprintf(e.stderr, "The invitation ends at %s. It works once.\n", ends)
	}
}

// inviteAll requests an invitation for each name, and continues after a refused name. If err is not nil, no
// invitation was created.
func inviteAll(
	ctx context.Context, s *session.Session, order rpcauth.Invitation, names []pki.Name, valid time.Duration,
) (views []invitationView, refused refusals, err error) {
	for i, name := range names {
		view, err := inviteOne(ctx, s, order, name, valid)
		code := connect.CodeOf(err)
		switch {
		case err == nil:
			views = append(views, view)
		case len(names) > 1 && (code == connect.CodeAlreadyExists || code == connect.CodeFailedPrecondition):
			refused.add(err, name)
		case len(views) > 0: // the remaining names would fail with the same error
			refused.add(s.ExplainCallError(err), names[i:]...)
			return views, refused, nil
		default:
			return nil, nil, err
		}
	}
	return views, refused, nil
}

func inviteOne(
	ctx context.Context, s *session.Session, order rpcauth.Invitation, name pki.Name, valid time.Duration,
) (view invitationView, err error) {
	now := time.Now()
	token, err := homedir.SigningToken(s.Operator, now)
	if err != nil {
		return view, err
	}
	cluster := s.Operator.Trust.Cluster()
	invitation := enroll.New(cluster, now.Add(valid))
	invitation.IsShared = order.Hosts > 0
	keys := invitation.Keys()
	order.Name, order.Ends = name, invitation.Ends
	order.Knock, order.Keeper, order.Host = keys.PreambleKey, keys.KeeperKey, keys.HostKey
	signed, err := rpcauth.SignInvitation(s.Operator.Key, token, cluster, order)
	if err != nil {
		return view, err
	}
	answer, err := s.Invite(ctx, &secgossipv1.InviteRequest{Invitation: signed})
	if err != nil {
		return view, explainInvite(err)
	}
	if invitation.Addresses, err = parseEndpoints(answer.GetEndpoints()); err != nil {
		return view, err
	}
	return invitationView{
		Name: cmp.Or(string(name), order.Names), Invitation: invitation.Text(), ExpiresAt: invitation.Ends,
		ID: string(rpcauth.InvitationName(keys.HostKey)), Hosts: max(1, order.Hosts), addresses: invitation.Addresses,
	}, nil
}

// refusals lists the names that were not invited, grouped by reason.
type refusals []refusal

type refusal struct {
	names  []string
	reason string
	hint   problem.Fix
}

func (r *refusals) add(err error, names ...pki.Name) {
	reason := rpc.ErrorText(err)
	index := slices.IndexFunc(*r, func(entry refusal) bool { return entry.reason == reason })
	if index < 0 {
		index = len(*r)
		*r = append(*r, refusal{reason: reason, hint: session.HintOf(err)})
	}
	for _, name := range names {
		(*r)[index].names = append((*r)[index].names, string(name))
	}
}

// asError returns one error for all refusals, or nil if the list is empty.
func (r refusals) asError() error {
	return errors.Join(lists.Convert(r, func(entry refusal) error {
		return problem.New(fmt.Errorf("not invited: %s: %s", strings.Join(entry.names, ", "), entry.reason),
			"{}", entry.hint)
	})...)
}

// parseEndpoints parses the addresses that a keeper returned for an invitation.
func parseEndpoints(texts []string) (all []netip.AddrPort, err error) {
	for _, text := range texts {
		addr, err := netip.ParseAddrPort(text)
		if err != nil {
			return nil, fmt.Errorf("the agent reported an invalid address for itself: %w", err)
		}
		all = append(all, addr)
	}
	if len(all) == 0 {
		return nil, errors.New("the agent reported no address for itself")
	}
	return all, nil
}

// explainInvite adds a hint to the error with which a keeper refused an invitation.
func explainInvite(err error) error {
	switch status := connect.CodeOf(err); {
	case status == connect.CodeAlreadyExists && rpc.HasProblem(err, problem.NameAlive):
		return problem.NameAlive.Explain(err)
	case status == connect.CodeAlreadyExists:
		return problem.NameTaken.Explain(err)
	case status == connect.CodeFailedPrecondition && rpc.HasProblem(err, problem.NotKeeper):
		return problem.NotKeeper.Explain(err)
	case status == connect.CodeInvalidArgument && rpc.HasProblem(err, problem.OldAgentForHosts):
		return problem.OldAgentForHosts.Explain(err)
	case status == connect.CodeUnimplemented:
		return problem.OldAgent.Wrap(err, "that agent is older than this command: upgrade it, or use {}",
			problem.Here("secgossip pki issue node NAME --out DIR"))
	}
	return err
}
