package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/install"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
)

func newInstallCmd(e *env) *cobra.Command {
	var hostLists []string
	cmd := &cobra.Command{
		Use:     "install PACKAGES",
		Short:   "Install or upgrade secgossip on hosts, by ssh",
		Example: "  secgossip install bin/packages --via root@203.0.113.7,deploy@192.0.2.33",
		Args:    checkOneArgWithHosts,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return []string{"deb", "rpm", "gz"}, cobra.ShellCompDirectiveFilterFileExt
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			hosts, err := parseHosts(strings.Join(hostLists, ","))
			if err != nil {
				return err
			}
			packages, err := install.FindPackages(args[0])
			if err != nil {
				return problem.New(folderError{err},
					"name the folder bin/packages that `make package` writes, or one of its files")
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			return e.installOnHosts(ctx, hosts, packages)
		},
	}
	cmd.Flags().StringArrayVar(&hostLists, "via", nil, "install on each `HOST[,HOST...]` in turn, by ssh; repeatable")
	_ = cmd.RegisterFlagCompletionFunc("via", cobra.NoFileCompletions) // fails only for an unknown flag
	return cmd
}

// installView is the JSON output of `install`.
type installView struct {
	Hosts   []installedView `json:"hosts"`
	Missing []string        `json:"missing"` // the host that has failed, and all later hosts
}

// installedView is the result of `install` on one host.
type installedView struct {
	Host    string          `json:"host"`
	Result  install.Outcome `json:"result"`
	Version string          `json:"version"`
	From    string          `json:"from,omitempty"`
	Form    string          `json:"form"`
}

// installOnHosts handles one host after the other, and stops at the first failure.
func (e *env) installOnHosts(ctx context.Context, hosts []string, packages install.Packages) error {
	view := installView{Hosts: []installedView{}}
	var err error
	view.Missing, err = e.visitHosts(hosts, func(host string) error {
		r, err := e.installOnHost(ctx, host, packages)
		if err != nil {
			return err
		}
		view.Hosts = append(view.Hosts, installedView{host, r.Outcome, r.Version, r.From, r.Form})
		if r.From != "" {
			e.printText("%s: %s from %s to %s (%s)", host, r.Outcome, term.SafeText(r.From), r.Version, r.Form)
		} else {
			e.printText("%s: %s %s (%s)", host, r.Outcome, r.Version, r.Form)
		}
		return nil
	})
	return errors.Join(err, e.printJSON(view))
}

func (e *env) installOnHost(ctx context.Context, host string, packages install.Packages) (install.Result, error) {
	shell, err := via.OpenShell(ctx, host, &e.prompter)
	if err != nil {
		return install.Result{}, err
	}
	defer shell.Close()
	progress := term.NewProgress(e.stderr, time.Now())
	defer progress.Erase()
	_, isTerminal := term.TerminalOf(e.stderr)
	showProgress := func(text string, isWaiting bool) {
		if isTerminal || isWaiting {
			progress.UpdateNode(host, text, "")
		}
	}
	result, err := install.Host{Shell: shell, ShowProgress: showProgress}.Install(ctx, packages, e.timeout)
	switch {
	case err != nil && ctx.Err() != nil:
		return result, problem.New(fmt.Errorf("the installation on %s was interrupted", host),
			"the host finishes a step that it has begun; repeat the command, which continues")
	case err != nil:
		return result, fmt.Errorf("on %s: %w", host, err)
	}
	return result, nil
}
