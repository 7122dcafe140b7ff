package setupcmd

import (
	"cmp"
	"context"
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

// initCommand holds the flags of `init`.
type initCommand struct {
	e             *cli.Env
	cluster, node string
	destination   string // --via
	packages      string // --install
	backup        string
	life          time.Duration
	passphrase    prompt.NewSource
	agent         startup.AgentSetup
}

// NewInitCmd returns the command `init`.
func NewInitCmd(e *cli.Env) *cobra.Command {
	c := &initCommand{e: e}
	cmd := &cobra.Command{
		Use:   "init {HOSTS --backup FILE | --node NAME} --cluster NAME",
		Short: "Create a cluster from a host list, or with one host",
		Example: `  # From your laptop, create a cluster of all hosts in site/hosts
  secgossip init --cluster prod site/hosts --install bin/packages --backup ~/prod.backup

  # From your laptop, create a cluster with web-1 as its first keeper
  secgossip init --cluster prod --node web-1 --via root@203.0.113.7

  # Create a cluster on this host, with a random passphrase in root.pass
  secgossip init --cluster demo --node web-1 --advertise 203.0.113.7 --create-passphrase-file root.pass`,
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: e.WithHome(c.runInit),
	}
	flags := cmd.Flags()
	flags.StringVar(&c.cluster, "cluster", "", "use `NAME` as the name of the cluster")
	flags.StringVar(&c.node, "node", "", "use `NAME` as the name of the first host")
	flags.StringVar(&c.destination, "via", "", "keep the root key here, and set up `HOST` as the first keeper over ssh")
	flags.StringVar(&c.packages, "install", "", "with HOSTS, first install a package from `PACKAGES` on each host")
	flags.StringVar(&c.backup, "backup", "", "with HOSTS, back up the root key to the new `FILE`")
	c.agent.AddFlags(flags)
	flags.DurationVar(&c.life, "life", homedir.NodeLife,
		"lifetime of the host's and the operator's certificates")
	pkiflag.AddNewPassphraseFlags(flags, &c.passphrase, "passphrase-file",
		"read the root key's passphrase, at least 8 characters, from `FILE`; - for stdin (default: ask)")
	return cmd
}

func (c *initCommand) runInit(cmd *cobra.Command, args []string, home homedir.Home) error {
	if len(args) == 1 {
		return initFromList(cmd, c, home, args[0])
	}
	if c.packages != "" || c.backup != "" {
		return problem.New(fmt.Errorf("%w: --install and --backup require a host list", session.ErrUsage),
			"specify a file such as site/hosts, or omit these flags")
	}
	req, err := c.parseFlags()
	if err != nil {
		return err
	}
	first, err := c.agent.FirstSettings()
	if err != nil {
		return err
	}
	if c.destination != "" {
		return initVia(cmd.Context(), c.e, home, c.destination, req, first, c.passphrase)
	}
	return c.initHere(cmd.Context(), home, req, first)
}

// parseFlags checks the names and the lifetime, and returns them as a request.
func (c *initCommand) parseFlags() (req homedir.InitRequest, err error) {
	req = homedir.InitRequest{RPCAddr: pkiflag.ClientRPC(c.e), WorkFactor: c.e.WorkFactor, Life: c.life}
	if req.Cluster, err = pkiflag.ParseName("--cluster", c.cluster); err != nil {
		return req, err
	}
	if req.Node, err = pkiflag.ParseName("--node", c.node); err != nil {
		return req, err
	}
	return req, pkiflag.CheckLifetime(c.life)
}

// initHere creates a cluster whose first keeper is this host.
func (c *initCommand) initHere(
	ctx context.Context, home homedir.Home, req homedir.InitRequest, first settings.InitialConfig,
) (err error) {
	e := c.e
	if cli.IsLocalAddress(e.RPCAddr) {
		first.RPCAddr = e.RPCAddr
	}
	if (e.RPCAddr == "" && settings.RPCAddrOf(home) != "") || strings.HasPrefix(e.RPCAddr, ":") {
		req.RPCAddr = "" // the operator's client uses the address in the settings
	}
	if req.Config, err = first.MarshalFor(home); err != nil {
		return fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	if err := cmp.Or(c.passphrase.CheckFlags(home), home.CheckNew(), c.agent.CheckStartable(home)); err != nil {
		return err // fail before the passphrase prompt
	}

	signalCtx, stop := cli.UntilSignal(ctx)
	defer stop()
	req.Passphrase, err = e.Prompter.ObtainNewPassphrase(signalCtx, c.passphrase, "Passphrase for the root key: ")
	if err != nil {
		return err
	}
	defer clear(req.Passphrase)
	if err := home.Init(signalCtx, req, time.Now()); err != nil {
		return err
	}
	e.RecordChange("cluster %s was created in %s", c.cluster, home)

	if err := c.agent.PrepareAndStartService(ctx); err != nil {
		warnOfLostPassphrase(e) // the root key already exists
		return err
	}
	if e.JSON {
		warnOfLostPassphrase(e)
	}
	view := map[string]string{"cluster": c.cluster, "node": c.node, "home": string(home)}
	return e.PrintResult(view, func(w io.Writer) { c.writeResult(w, home, first) })
}

// writeResult describes the new cluster and the next steps.
func (c *initCommand) writeResult(w io.Writer, home homedir.Home, first settings.InitialConfig) {
	fmt.Fprintf(w, "Created cluster %q with %s as its first keeper. Its files are in %s.\n\n", c.cluster, c.node, home)
	if c.passphrase.FileToCreate != "" {
		fmt.Fprintf(w, "The root key's passphrase is in %s.\n", term.SafeText(c.passphrase.FileToCreate))
	}
	fmt.Fprint(w, lostPassphraseText+"\n\n")
	if c.e.RPCAddr != first.RPCAddr {
		fmt.Fprintf(w, "Commands will connect to the agent at %s, which is not a local address. "+
			"Set rpc-addr in config.yaml to one of this host's addresses.\n\n",
			term.SafeText(c.e.RPCAddr))
	}
	if own := firstIfAllPrivate(hostAddresses()); len(first.Advertise) == 0 && own.IsValid() {
		fmt.Fprintf(w, "This host advertises its private address, %s. "+
			"If you have hosts on other networks, "+
			"set `advertise` in config.yaml to its public address%s.\n\n", own, c.agent.RestartText())
	}
	fmt.Fprintln(w, c.agent.StartText(home))
	fmt.Fprint(w, c.e.Hint("To add another host, run {} here, "+
		"then paste the invitation into {} on that host.\n\n",
		problem.Here("secgossip invite NAME"), problem.OnOther("secgossip enroll")))
	fmt.Fprint(w, c.e.Hint("Then move the root key to a backup with {}. "+
		"Store FILE and its passphrase off this host. You need both to recover the cluster.\n",
		problem.Here("secgossip pki move-root FILE")))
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
