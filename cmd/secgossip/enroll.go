package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/pki"
)

func newEnrollCmd(e *env) *cobra.Command {
	var agent agentSetup
	var node string
	cmd := &cobra.Command{
		Use:     "enroll",
		Short:   "Set up this host or a client from an invitation",
		Example: "  secgossip enroll",
		Args: withArgsHint(usageArgs(cobra.NoArgs), "sgi_",
			"other users can see arguments, so run the command without the invitation, and then paste it"),
		RunE: e.withHome(func(cmd *cobra.Command, _ []string, at homedir.Home) error {
			first, err := agent.firstSettings()
			if err != nil {
				return err
			}
			if err := agent.checkStartable(at); err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			who, err := e.enrollHome(ctx, at, first, node)
			if err != nil {
				return err
			}
			e.recordChange("%s %s was enrolled in %s", who.Kind, who.Name, at)
			if who.Kind == pki.KindNode {
				if err := agent.prepareAndStartService(cmd.Context()); err != nil {
					return err
				}
			}
			return e.printResult(map[string]string{who.Kind.String(): string(who.Name), "home": string(at)}, func(w io.Writer) {
				if who.Kind == pki.KindClient {
					fmt.Fprintf(w, "You are client %s of cluster %s now. Try:\n  secgossip --home %s members\n", who.Name, who.Cluster, shell.Quote(string(at)))
					return
				}
				fmt.Fprintf(w, "This host is %s now. Everything is in %s. %s", who.Name, at, agent.startText(at))
			})
		}),
	}
	cmd.Flags().StringVar(&node, "node", "", "use this node `NAME` with an invitation for several hosts (default: the host name)")
	agent.addFlags(cmd.Flags())
	return cmd
}

// enrollHome reads an invitation, requests a certificate from the keeper, and creates the home. It returns
// the new identity.
func (e *env) enrollHome(ctx context.Context, at homedir.Home, first settings.InitialConfig, node string) (who pki.Identity, err error) {
	if err := at.CheckEnroll(); err != nil {
		return who, err // fail before the prompt for the invitation
	}
	clientAlone := at.HasNodeAlone()
	invitation, err := readUntilCanceled(ctx, e.readInvitation)
	if errors.Is(err, enroll.ErrInvitation) {
		return who, &homedir.Problem{Err: err, Next: "nothing was changed; paste the whole line that `keeper: secgossip invite NAME` prints on a keeper"}
	}
	if err == nil {
		err = at.CheckInvitation(invitation)
	}
	if err != nil {
		return who, err
	}
	name, err := chooseNodeName(invitation, node)
	if err != nil {
		return who, err
	}
	onRetry := func(err error) { e.warn(fmt.Sprintf("asking the keeper again: %v", err)) }
	_, err = at.Redeem(ctx, invitation, name, onRetry, func(got *enroll.Admission, admitted *homedir.IssuedIdentity) (err error) {
		who = got.Identity
		if who.Kind == pki.KindClient {
			admitted.RPCAddr = e.clientRPC()
			if clientAlone {
				return nil // the new client calls the local agent
			}
			if e.rpcAddr == "" && len(got.Join) == 1 {
				admitted.RPCAddr = got.Keeper + "@" + got.Join[0]
			}
			if admitted.RPCAddr == defaultRPC {
				e.warn("the keeper's agent accepts calls only from its own host. On another host, use --rpc-addr to select an agent that accepts remote calls")
			}
			return nil
		}
		first.RetryJoin, first.Profile = got.Join, got.Profile
		admitted.Config, err = first.MarshalFor(at)
		return err
	})
	return who, err
}

// chooseNodeName returns the node name that this host requests. The name is empty if the invitation contains a name.
func chooseNodeName(invitation enroll.Invitation, node string) (pki.Name, error) {
	if !invitation.IsShared {
		if node != "" {
			return "", fmt.Errorf("%w: --node: this invitation is for one host and already contains its name", errUsage)
		}
		return "", nil
	}
	if node != "" {
		return parseName("--node", node)
	}
	host, err := os.Hostname()
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	name, invalid := pki.ParseName(host)
	if err = cmp.Or(err, invalid); err == nil && host == "localhost" {
		err = errors.New("every host is called localhost")
	}
	if err != nil {
		return "", &homedir.Problem{Err: fmt.Errorf("%w: the host name is not a valid node name: %w", errUsage, err), Next: "choose a name with --node; the invitation was not used"}
	}
	return name, nil
}

// maxPasteSize limits the bytes that are searched for an invitation. The user may paste a whole email.
const maxPasteSize = 64 << 10

// readInvitation reads an invitation from stdin and ignores any text around it. It returns as soon as the
// invitation is complete, because a pipe may stay open.
func (e *env) readInvitation() (enroll.Invitation, error) {
	_, typed := terminalOf(e.stdin)
	if typed {
		e.hasAskedSecret = true
		defer e.discardTypedInput()
		fmt.Fprint(e.stderr, "Paste the line that `secgossip invite` has printed: ")
	}
	text := make([]byte, 0, maxPasteSize)
	defer func() { clear(text) }()
	for {
		n, ended := e.stdin.Read(text[len(text):cap(text)])
		line := text[len(text) : len(text)+n]
		text = text[:len(text)+n]
		invitation, err := enroll.Find(text)
		isBlank := len(bytes.TrimSpace(line)) == 0
		switch {
		case err == nil:
			return invitation, nil
		case ended == io.EOF:
			return invitation, err
		case ended != nil:
			return invitation, errors.Join(err, ended)
		case len(text) == cap(text):
			return invitation, fmt.Errorf("%w; %d bytes were read", err, maxPasteSize)
		case !typed, isBlank && errors.Is(err, enroll.ErrNone):
		case isBlank, !errors.Is(err, enroll.ErrIncompleteInvitation):
			return invitation, err
		default: // an email program may have split the invitation into lines
			fmt.Fprint(e.stderr, "This is only a part. Paste the rest, or press Enter to give up: ")
		}
	}
}
