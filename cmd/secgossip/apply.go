package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

func newApplyCmd(e *env) *cobra.Command {
	var order site.Order
	var hostLists []string
	cmd := &cobra.Command{
		Use:     "apply FOLDER",
		Short:   "Copy handlers and settings to hosts, by ssh",
		Example: "  secgossip apply site --via root@203.0.113.7,deploy@192.0.2.33",
		Args:    checkOneArgWithHosts,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: e.withHome(func(cmd *cobra.Command, args []string, home homedir.Home) error {
			hosts, err := parseHosts(strings.Join(hostLists, ","))
			if err != nil {
				return err
			}
			if _, err := home.Cluster(); err != nil {
				return err
			}
			var notes []string
			if order.Files, notes, err = site.ReadFolder(args[0]); err != nil {
				return problem.New(folderError{err}, "no host was changed; correct the folder, and repeat the command")
			}
			e.showNotes(notes)
			return e.applyToHosts(cmd.Context(), hosts, order)
		}),
	}
	f := cmd.Flags()
	f.StringArrayVar(&hostLists, "via", nil, "copy to each `HOST[,HOST...]` in turn, by ssh; repeatable")
	f.BoolVar(&order.IsDryRun, "dry-run", false, "only check the files and print the differences")
	f.BoolVar(&order.Prune, "prune", false, "remove files that an earlier apply wrote and FOLDER lacks")
	_ = cmd.RegisterFlagCompletionFunc("via", cobra.NoFileCompletions) // fails only for an unknown flag
	return cmd
}

// folderError is a mistake in the files of `apply`.
type folderError struct{ error }

func (folderError) CommandExitCode() int { return session.ExitUsage }

// applyView is the JSON output of `apply`.
type applyView struct {
	IsDryRun bool          `json:"dry_run"`
	Hosts    []appliedView `json:"hosts"`
	Missing  []string      `json:"missing"` // the host that has failed, and all later hosts
}

// appliedView is the result of `apply` on one host.
type appliedView struct {
	Host        string   `json:"host"`
	Node        string   `json:"node"`
	New         []string `json:"new"`
	Changed     []string `json:"changed"`
	Removed     []string `json:"removed"`
	OnlyOnHost  []string `json:"only_on_host"`
	LostSigners []string `json:"lost_signers"`
	Restart     []string `json:"restart"`
	Copies      string   `json:"copies,omitempty"`
	HasAgent    bool     `json:"agent_running"`
}

// applyToHosts handles one host after the other, and stops at the first failure.
func (e *env) applyToHosts(ctx context.Context, hosts []string, order site.Order) error {
	view := applyView{IsDryRun: order.IsDryRun, Hosts: []appliedView{}}
	var err error
	view.Missing, err = e.visitHosts(hosts, func(host string) error {
		return e.withLaptop(ctx, host, func(_ context.Context, laptop via.Laptop) error {
			got, err := laptop.ApplyFiles(order)
			if err != nil {
				return err
			}
			if got.Mistakes != "" {
				return problem.New(folderError{fmt.Errorf("on %s: %.8000s", host, got.Mistakes)},
					"nothing was changed there; correct the folder or the host, and repeat the command")
			}
			view.Hosts = append(view.Hosts, e.reportApplied(host, string(laptop.Membership.Node), got, order.IsDryRun))
			return nil
		})
	})
	return errors.Join(err, e.printJSON(view))
}

// reportApplied prints the text output for one host, and returns the JSON output. Each line begins with the host that
// the user has named, so that a host cannot imitate the line of another host.
func (e *env) reportApplied(host, node string, r site.Report, isDryRun bool) appliedView {
	listAs := func(label string, names []string) []string {
		for _, name := range names {
			e.printText("%s: %s: %.300s", host, label, term.SafeText(name))
		}
		return append([]string{}, names...)
	}
	removal := "removed"
	if isDryRun {
		removal = "to be removed"
	}
	view := appliedView{
		Host: host, Node: node, Copies: r.Copies, HasAgent: r.HasAgent,
		New: listAs("new", r.New), Changed: listAs("changed", r.Changed), Removed: listAs(removal, r.Removed),
		OnlyOnHost:  listAs("only on the host", r.OnlyOnHost),
		LostSigners: listAs("loses its signers", r.LostSigners), Restart: listAs("needs a restart", r.Restart),
	}
	if r.Copies != "" {
		listAs("copies of replaced files", []string{r.Copies})
	}
	for _, note := range r.Notes {
		e.warn("note: {}: {}", host, fmt.Sprintf("%.2000s", term.SafeText(note)))
	}
	result := "applied"
	switch {
	case isDryRun:
		result = "checked; --dry-run has changed nothing"
	case len(r.New)+len(r.Changed)+len(r.Removed) == 0:
		result = "unchanged"
	}
	if !r.HasAgent {
		result += "; its agent does not run"
	}
	e.printText("%s: %s", host, result)
	return view
}

// undoInterruptedApply restores the files of a home before the agent reads them.
func (e *env) undoInterruptedApply(home homedir.Home) {
	if isUndone, err := site.Recover(home); err != nil {
		e.warn("cannot undo an interrupted apply: {}", term.SafeText(err.Error()))
	} else if isUndone {
		e.warn("an interrupted apply was undone; repeat that command")
	}
}
