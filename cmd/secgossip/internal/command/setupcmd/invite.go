package setupcmd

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

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/newroot"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// NewInviteCmd returns the command `invite`.
func NewInviteCmd(e *cli.Env) *cobra.Command {
	order := invitationOrder{Invitation: rpcauth.Invitation{Kind: pki.KindNode}}
	var remote viaFlags
	var client, list bool
	var grants []string
	cmd := &cobra.Command{
		Use:   "invite [client] NAME...",
		Short: "Create an invitation for a host or client",
		Example: `  # Print an invitation for the host web-2
  secgossip invite web-2

  # Set up web-2 as a keeper over ssh
  secgossip invite web-2 --role keeper --via root@198.51.100.9

  # Pipe the invitation straight to the host
  secgossip invite web-2 | ssh root@web-2 secgossip enroll

  # Let alice list the hosts and fire events that begin with deploy-
  secgossip invite client alice --grant members:read --grant 'event:deploy-*'

  # Create one invitation for 20 hosts, valid for a week
  secgossip invite --hosts 20 --valid 7d 'web-*'

  # List the open invitations
  secgossip invite --list`,
		Args: func(cmd *cobra.Command, args []string) error {
			if list || order.Hosts != 0 {
				return nil
			}
			return cli.UsageArgs(cobra.MinimumNArgs(1))(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if list {
				if len(args) > 0 {
					return fmt.Errorf("%w: --list does not take a NAME", session.ErrUsage)
				}
				return listInvitations(cmd.Context(), e)
			}
			isKind := len(args) > 1 && args[0] == "client" && !client
			if isKind && (len(grants) > 0 || order.isRepeat) {
				client, args = true, args[1:]
			} else if isKind {
				e.Warn("this will also invite a host named \"client\". To invite a client instead, " +
					"list its permissions with --grant")
				if err := confirmHosts(cmd.Context(), e, args); err != nil {
					return err
				}
			} else if len(args) > 1 && (args[0] == "node" || args[0] == "keeper") {
				e.Warn("this will also invite a host named \"{}\". To invite one host, pass only its name. "+
					"To set up a keeper, add --role keeper and --via", args[0])
			}
			if order.isRepeat && (!client || len(grants) == 0) {
				return fmt.Errorf("%w: --again requires a client and the grants to add, "+
					"as in `invite client NAME --again --grant GRANT`",
					session.ErrUsage)
			}
			isOneHost := len(args) == 1 && !client && order.Hosts == 0
			if err := cmp.Or(checkValidity(order.valid, client), remote.checkFlags(cmd, isOneHost)); err != nil {
				return err
			}
			newroot.WarnOfLastList(e, "the hosts and clients that you invite now")
			if order.Hosts != 0 {
				if err := prepareSharedInvitation(&order.Invitation, args, client); err != nil {
					return err
				}
				if len(grants) > 0 {
					e.Warn("ignoring --grant: this invitation is for hosts, and only clients have grants")
				}
				return printInvitations(cmd.Context(), e, order, []pki.Name{""})
			}
			var names []pki.Name
			for _, arg := range args {
				name, err := pkiflag.ParseName("name", arg)
				if err != nil {
					return err
				}
				names = append(names, name)
			}
			if err := pkiflag.CheckLifetime(order.Life); err != nil && order.Life != 0 {
				return err
			}
			if client != (len(grants) > 0) {
				return problem.New(fmt.Errorf("%w: `invite client` and --grant must be used together",
					session.ErrUsage),
					"to invite a client, run {}", problem.Here("secgossip invite client {1} --grant GRANT", names[0]))
			}
			if remote.destination != "" {
				return inviteVia(cmd.Context(), e, &remote, order, names[0])
			}
			if client {
				var err error
				if order.Grants, err = pkiflag.ParseGrants(grants, names...); err != nil {
					return err
				}
				order.Kind = pki.KindClient
			}
			return printInvitations(cmd.Context(), e, order, names)
		},
	}
	cmd.Flags().BoolVar(&client, "client", false, "invite clients instead of hosts")
	cmd.Flags().IntVar(&order.Hosts, "hosts", 0,
		fmt.Sprintf("create one invitation for this `NUMBER` of new hosts, at most %d", rpcauth.MaxHosts))
	cmd.Flags().DurationVar(&order.valid, "valid", enroll.Life,
		fmt.Sprintf("keep the invitation valid for this `DURATION`, at most %.0fd", enroll.MaxLife.Hours()/24))
	cmd.Flags().BoolVar(&list, "list", false, "list this keeper's open invitations")
	cmd.Flags().StringArrayVar(&grants, "grant", nil, "give the client the permission `GRANT`; repeatable")
	cmd.Flags().DurationVar(&order.Life, "life", 0,
		"expire the client after this `DURATION`, at least 5m. For a host, "+
			"set the lifetime of each renewed certificate (default 30 days)")
	cmd.Flags().BoolVar(&order.isRepeat, "again", false, "add grants to an existing client, which keeps its key")
	remote.addFlags(cmd)
	return cmd
}

// invitationOrder holds the options of an invitation.
type invitationOrder struct {
	rpcauth.Invitation
	valid    time.Duration
	isRepeat bool // --again

	hasHeldGrants bool // Grants includes the present grants of the client
}

// invitationView is a new invitation in the JSON output of `invite`.
type invitationView struct {
	Name       string    `json:"name"`
	Invitation string    `json:"invitation"`
	ExpiresAt  time.Time `json:"expires"`
	ID         string    `json:"id"`
	Hosts      int       `json:"hosts"`

	addresses []netip.AddrPort // addresses of the keeper
	grants    []rpcauth.Grant
	canWiden  bool // an older keeper has added the former grants of the client

	hasHeldGrants bool // grants includes the present grants of the client
}

// printInvitations prints an invitation for each name that the keeper accepts. The error lists the refused names.
func printInvitations(ctx context.Context, e *cli.Env, order invitationOrder, names []pki.Name) error {
	var views []invitationView
	var refused refusals
	if err := e.CallAgent(ctx, func(ctx context.Context, s *session.Session) (err error) {
		views, refused, err = inviteAll(ctx, s, order, names)
		return err
	}); err != nil {
		return err
	}
	if len(views) == 0 {
		return refused.asError()
	}
	if slices.ContainsFunc(views, func(view invitationView) bool { return view.canWiden }) {
		e.Warn("this keeper runs an older version, so the client will also regain the grants from its revoked and " +
			"narrowed tokens. Without --life, its time limit will be removed too. To prevent this, " +
			"upgrade the keeper and invite the client again")
	}
	for _, view := range views {
		if order.isRepeat && !view.hasHeldGrants {
			e.Warn("the invitation has only the grants that you specified, "+
				"because this keeper does not know client {} or its latest token was revoked. "+
				"To check the name, run {}", view.Name, problem.Here("secgossip pki list"))
		}
	}
	e.RecordChange("%d hosts were invited", len(views))
	return errors.Join(e.PrintResult(map[string][]invitationView{"invitations": views}, func(w io.Writer) {
		var lines strings.Builder
		for _, view := range views {
			if len(names) == 1 {
				fmt.Fprintln(&lines, view.Invitation)
			} else {
				fmt.Fprintln(&lines, view.Name, view.Invitation)
			}
			if order.isRepeat {
				fmt.Fprintf(e.Stderr, "%s will have the grants %s.\n", view.Name, view.grants)
			}
		}
		fmt.Fprint(w, lines.String()) // one write, so that `enroll` never reads only the first of several invitations
		if addr := firstIfAllPrivate(views[0].addresses); addr.IsValid() {
			fmt.Fprintf(e.Stderr, "The invitation points to %s, which other networks cannot reach. "+
				"To enroll from another network, first set `advertise` in this keeper's config.yaml to its public "+
				"address, and restart its agent.\n",
				addr)
		}
		printInvitationUsage(e, views[0])
	}), refused.asError())
}

// printInvitationUsage explains on stderr how to use an invitation and when it expires. A line in a pipe
// needs no pasting.
func printInvitationUsage(e *cli.Env, view invitationView) {
	ends := view.ExpiresAt.Local().Format("15:04 MST")
	if time.Until(view.ExpiresAt) > 12*time.Hour {
		ends = view.ExpiresAt.Local().Format("2006-01-02 15:04 MST")
	}
	if _, isTerminal := term.TerminalOf(e.Stdout); isTerminal && view.Hosts <= 1 {
		fmt.Fprint(e.Stderr, "Run `secgossip enroll` on the invited machine and paste the invitation. ")
	}
	closeHint := e.Hint("To close it early, run {}", problem.Here("secgossip evict {1}", view.ID))
	switch {
	case view.Hosts > 1:
		fmt.Fprintf(e.Stderr, "Run `secgossip enroll` on each host and paste the invitation. "+
			"It expires at %s and is good for %d new hosts. Anyone who has it can add a host. %s\n",
			ends, view.Hosts, closeHint)
	case time.Until(view.ExpiresAt) > enroll.Life:
		fmt.Fprintf(e.Stderr, "This single-use invitation expires at %s. Anyone who has it can use it. %s\n",
			ends, closeHint)
	default:
		fmt.Fprintf(e.Stderr, "This single-use invitation expires at %s.\n", ends)
	}
}
