package setupcmd

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/pkiflag"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/startup"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// lostPassphraseText is part of the result of `init`.
const lostPassphraseText = "Keep the root key's passphrase safe: a lost passphrase cannot be recovered."

// warnOfLostPassphrase prints lostPassphraseText as a warning, for an `init` that prints no text result.
func warnOfLostPassphrase(e *cli.Env) {
	e.Warn(strings.ToLower(strings.TrimSuffix(lostPassphraseText, ".")))
}

// NewInitCmd returns the command `init`.
func NewInitCmd(e *cli.Env) *cobra.Command {
	var cluster, node, destination string
	var passphrase prompt.NewSource
	var life time.Duration
	var agent startup.AgentSetup
	cmd := &cobra.Command{
		Use:   "init --cluster NAME --node NAME",
		Short: "Create a cluster and its first keeper",
		Example: `  # From your laptop, create a cluster with web-1 as its first keeper
  secgossip init --cluster prod --node web-1 --via root@203.0.113.7

  # Create a cluster on this host, with a random passphrase in root.pass
  secgossip init --cluster demo --node web-1 --advertise 203.0.113.7 --create-passphrase-file root.pass`,
		RunE: e.WithHome(func(cmd *cobra.Command, _ []string, home homedir.Home) (err error) {
			req := homedir.InitRequest{RPCAddr: pkiflag.ClientRPC(e), WorkFactor: e.WorkFactor, Life: life}
			if req.Cluster, err = pkiflag.ParseName("--cluster", cluster); err != nil {
				return err
			}
			if req.Node, err = pkiflag.ParseName("--node", node); err != nil {
				return err
			}
			if err := pkiflag.CheckLifetime(life); err != nil {
				return err
			}
			first, err := agent.FirstSettings()
			if err != nil {
				return err
			}
			if destination != "" {
				return initVia(cmd.Context(), e, home, destination, req, first, passphrase)
			}
			if cli.IsLocalAddress(e.RPCAddr) {
				first.RPCAddr = e.RPCAddr
			}
			if e.RPCAddr == "" && settings.RPCAddrOf(home) != "" || strings.HasPrefix(e.RPCAddr, ":") {
				req.RPCAddr = "" // the operator's client uses the address in the settings
			}
			if req.Config, err = first.MarshalFor(home); err != nil {
				return fmt.Errorf("%w: %w", session.ErrUsage, err)
			}
			if err := cmp.Or(passphrase.CheckFlags(home), home.CheckNew(), agent.CheckStartable(home)); err != nil {
				return err // fail before the passphrase prompt
			}
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			if req.Passphrase, err = e.Prompter.ObtainNewPassphrase(ctx,
				passphrase, "Passphrase for the root key: "); err != nil {
				return err
			}
			defer clear(req.Passphrase)
			if err := home.Init(ctx, req, time.Now()); err != nil {
				return err
			}
			e.RecordChange("cluster %s was created in %s", cluster, home)
			if err := agent.PrepareAndStartService(cmd.Context()); err != nil {
				warnOfLostPassphrase(e) // the root key already exists
				return err
			}
			if e.JSON {
				warnOfLostPassphrase(e)
			}
			return e.PrintResult(map[string]string{"cluster": cluster, "node": node, "home": string(home)},
				func(w io.Writer) {
					fmt.Fprintf(w, "Created cluster %q with %s as its first keeper. Its files are in %s.\n\n",
						cluster, node, home)
					if passphrase.FileToCreate != "" {
						fmt.Fprintf(w, "The root key's passphrase is in %s.\n",
							term.SafeText(passphrase.FileToCreate))
					}
					fmt.Fprint(w, lostPassphraseText+"\n\n")
					if e.RPCAddr != first.RPCAddr {
						fmt.Fprintf(w, "Commands will connect to the agent at %s, which is not a local address. "+
							"Set rpc-addr in config.yaml to one of this host's addresses.\n\n",
							term.SafeText(e.RPCAddr))
					}
					if own := firstIfAllPrivate(hostAddresses()); len(first.Advertise) == 0 && own.IsValid() {
						fmt.Fprintf(w, "This host advertises its private address, %s. "+
							"If you have hosts on other networks, "+
							"set `advertise` in config.yaml to its public address%s.\n\n", own, agent.RestartText())
					}
					fmt.Fprintln(w, agent.StartText(home))
					fmt.Fprint(w, e.Hint("To add another host, run {} here, "+
						"then paste the invitation into {} on that host.\n\n",
						problem.Here("secgossip invite NAME"), problem.OnOther("secgossip enroll")))
					fmt.Fprint(w, e.Hint("Then move the root key to a backup with {}. "+
						"Store FILE and its passphrase off this host. You need both to recover the cluster.\n",
						problem.Here("secgossip pki move-root FILE")))
				})
		}),
	}
	flags := cmd.Flags()
	flags.StringVar(&cluster, "cluster", "", "use `NAME` as the name of the cluster")
	flags.StringVar(&node, "node", "", "use `NAME` as the name of the first host")
	flags.StringVar(&destination, "via", "", "keep the root key here, and set up `HOST` as the first keeper over ssh")
	agent.AddFlags(flags)
	flags.DurationVar(&life, "life", homedir.NodeLife,
		"lifetime of the host's and the operator's certificates")
	pkiflag.AddNewPassphraseFlags(flags, &passphrase, "passphrase-file",
		"read the root key's passphrase, at least 8 characters, from `FILE`; - for stdin (default: ask)")
	return cmd
}

// hostAddresses returns the global unicast addresses of this host, including private addresses.
func hostAddresses() (all []netip.AddrPort) {
	localAddrs, _ := net.InterfaceAddrs() // after an error, the result is empty
	for _, address := range localAddrs {
		prefix, err := netip.ParsePrefix(address.String())
		if err == nil && prefix.Addr().IsGlobalUnicast() {
			all = append(all, netip.AddrPortFrom(prefix.Addr(), 0))
		}
	}
	return all
}

// firstIfAllPrivate returns the first address if all addresses are private, and otherwise the zero address.
func firstIfAllPrivate(all []netip.AddrPort) netip.Addr {
	isPublic := func(addr netip.AddrPort) bool { return !addr.Addr().IsPrivate() }
	if len(all) == 0 || slices.ContainsFunc(all, isPublic) {
		return netip.Addr{}
	}
	return all[0].Addr()
}
