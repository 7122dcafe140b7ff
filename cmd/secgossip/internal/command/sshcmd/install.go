package sshcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/install"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
)

// NewInstallCmd returns the command `install`.
func NewInstallCmd(e *cli.Env) *cobra.Command {
	choice := &hostChoice{viaCommand: problem.Here("secgossip install PACKAGES --via HOST")}
	cmd := &cobra.Command{
		Use:   "install PACKAGES {HOSTS | --via HOST}",
		Short: "Install or upgrade secgossip on hosts over ssh",
		Example: `  # Install on two new hosts
  secgossip install bin/packages --via root@203.0.113.7,deploy@192.0.2.33

  # Upgrade all hosts in your host list
  secgossip install bin/packages site/hosts`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && !choice.hasVia() {
				return nil
			}
			return checkOneArgWithHosts(cmd, args)
		},
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			switch len(args) {
			case 0:
				return []string{"deb", "rpm", "gz"}, cobra.ShellCompDirectiveFilterFileExt
			case 1:
				return nil, cobra.ShellCompDirectiveDefault
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			hostsFile := ""
			if len(args) == 2 {
				hostsFile = args[1]
			}
			if err := choice.readHosts(hostsFile); err != nil {
				return err
			}
			packages, err := findPackages(args[0])
			if err != nil {
				return err
			}
			ctx, stop := cli.UntilSignal(cmd.Context())
			defer stop()
			return installOnHosts(ctx, e, choice, packages)
		},
	}
	addHostFlags(e, cmd, choice, "install on")
	return cmd
}

// findPackages calls install.FindPackages, and adds a hint to its error.
func findPackages(path string) (install.Packages, error) {
	packages, err := install.FindPackages(path)
	if err != nil {
		return packages, problem.New(folderError{err},
			"specify the bin/packages folder created by `make package`, or a package file in it")
	}
	return packages, nil
}

// installView is the JSON output of `install`.
type installView struct {
	Hosts   []installedView `json:"hosts"`
	Missing []string        `json:"missing"` // the hosts that were skipped, have failed or were not tried
}

// installedView is the result of `install` on one host.
type installedView struct {
	Host    string          `json:"host"`
	Result  install.Outcome `json:"result"`
	Version string          `json:"version"`
	From    string          `json:"from,omitempty"`
	Form    string          `json:"form"`

	IsAgentStopped bool `json:"agent_stopped,omitempty"`
}

// upgradeReminder names the programs that `install` cannot reach. An old program may not get or report results.
const upgradeReminder = "Also upgrade secgossip on other laptops, in CI jobs and in autoscaling images, " +
	"and rebuild your Go programs."

// installOnHosts handles one host after the other.
func installOnHosts(ctx context.Context, e *cli.Env, choice *hostChoice, packages install.Packages) error {
	view := installView{Hosts: []installedView{}}
	var err error
	view.Missing, err = visitHosts(ctx, e, choice, func(own *cli.Env, host site.Host, login via.Login) (func(), error) {
		r, err := installOnHost(ctx, own, host, login, packages)
		return func() { view.Hosts = append(view.Hosts, reportInstalled(e, host.Label(), r)) }, err
	})
	if slices.ContainsFunc(view.Hosts, func(host installedView) bool { return host.Result == install.Upgraded }) {
		e.PrintText("%s", upgradeReminder)
	}
	return errors.Join(err, e.PrintJSON(view))
}

// reportInstalled prints the text output for one host, and returns the JSON output.
func reportInstalled(e *cli.Env, host string, r install.Result) installedView {
	if r.From != "" {
		e.PrintText("%s: %s from %s to %s (%s)", host, r.Outcome, term.SafeText(r.From), r.Version, r.Form)
	} else {
		e.PrintText("%s: %s %s (%s)", host, r.Outcome, r.Version, r.Form)
	}
	if r.IsAgentStopped {
		e.Warn("note: {}: the agent is not running; start it on that host with {}",
			host, problem.OnOther("systemctl start secgossip"))
	}
	return installedView{host, r.Outcome, r.Version, r.From, r.Form, r.IsAgentStopped}
}

func installOnHost(
	ctx context.Context, e *cli.Env, host site.Host, login via.Login, packages install.Packages,
) (install.Result, error) {
	identity, err := findExpectedIdentity(e, host)
	if err != nil {
		return install.Result{}, err
	}
	shell, err := via.OpenShell(ctx, login, &e.Prompter)
	if err != nil {
		return install.Result{}, err
	}
	defer shell.Close()
	return installInShell(ctx, e, host, install.Host{Shell: shell, Identity: identity}, packages)
}

// installInShell installs a package through the open shell of target, and shows the progress.
func installInShell(
	ctx context.Context, e *cli.Env, host site.Host, target install.Host, packages install.Packages,
) (install.Result, error) {
	progress := term.NewProgress(e.Stderr, time.Now())
	defer progress.Erase()
	_, isTerminal := term.TerminalOf(e.Stderr)
	target.ShowProgress = func(text string, isWaiting bool) {
		if isTerminal || isWaiting {
			progress.UpdateNode(host.Label(), text, "")
		}
	}
	target.ShowNote = func(text string) {
		progress.Erase()
		e.Warn("note: {}: {}", host.Label(), term.SafeText(text))
	}
	result, err := target.Install(ctx, packages, e.Timeout)
	switch {
	case err != nil && ctx.Err() != nil:
		return result, problem.New(fmt.Errorf("the installation on %s was interrupted", host.Label()),
			"the host will finish any step in progress; run the command again to resume")
	case err != nil:
		return result, fmt.Errorf("on %s: %w", host.Login, err)
	}
	return result, nil
}

// findExpectedIdentity returns the identity that a line demands. For a host of --via, it needs no home.
func findExpectedIdentity(e *cli.Env, host site.Host) (install.Identity, error) {
	if host.Node == "" {
		return install.Identity{}, nil
	}
	home, err := e.Home()
	if err != nil {
		return install.Identity{}, err
	}
	id, err := home.Cluster()
	return install.Identity{Node: host.Node, Cluster: id}, err
}
