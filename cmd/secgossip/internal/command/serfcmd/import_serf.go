package serfcmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/serf/config"
)

// importView is the JSON output of `import-serf`.
type importView struct {
	File    string       `json:"file"`
	Remarks []remarkView `json:"remarks"`
}

type remarkView struct {
	Setting  string `json:"setting"`
	NextStep string `json:"next"`
}

// NewImportSerfCmd returns the command `import-serf`.
func NewImportSerfCmd(e *cli.Env) *cobra.Command {
	var out string
	var besideSerf bool
	cmd := &cobra.Command{
		Use:   "import-serf FILE|FOLDER...",
		Short: "Translate the settings of a Serf agent",
		Example: `  # Convert all settings files in /etc/serf
  secgossip import-serf /etc/serf`,
		Args: cli.UsageArgs(cobra.MinimumNArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error { return importSerf(e, args, out, besideSerf) },
	}
	cmd.Flags().StringVar(&out, "out", "", "write to `FILE`, - for stdout (default config.d/serf.yaml in the home)")
	cmd.Flags().BoolVar(&besideSerf, "beside", false,
		"run alongside Serf, which keeps its ports, join addresses and event handlers")
	return cmd
}

// sandboxRemark returns the remark that each import gets, because Serf's flags can add handlers to those of its files.
func sandboxRemark() config.Remark {
	return config.Remark{
		Setting: "handlers",
		NextStep: "imported handlers run without root, in a sandbox. Work that needs root, such as restarting a " +
			"service, requires an action; see docs/guides/jobs.md",
	}
}

func importSerf(e *cli.Env, paths []string, out string, besideSerf bool) error {
	home, err := e.Home()
	if err != nil {
		return err
	}
	node := nodeOf(home)
	serfConfig, err := config.Read(paths, settings.ReadUnchecked)
	if err != nil {
		return fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	translated, err := settings.FromSerf(serfConfig,
		config.Host{Node: node, Open: settings.ReadUnchecked, IsForAnotherHost: true, IsSerfRunning: besideSerf})
	if err == nil {
		_, err = translated.Values.Parse()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", session.ErrUsage, err)
	}
	view := importView{File: out}
	// escaping keeps each comment on one line
	comment := func(text string) string { return "# " + term.SafeText(text) + "\n" }
	text := comment("Serf settings, translated from " + strings.Join(paths, " "))
	for _, remark := range append(translated.Remarks, sandboxRemark()) {
		view.Remarks = append(view.Remarks, remarkView{remark.Setting, remark.NextStep})
		text += comment(remark.Setting + ": " + remark.NextStep)
	}
	text += string(translated.Text)
	if out == "-" {
		_, err := io.WriteString(e.Stdout, text)
		return err
	}
	if out == "" {
		view.File = filepath.Join(home.ConfigDir(), "serf.yaml")
		if node == "" {
			return problem.New(fmt.Errorf("%w: no host is set up in %s yet", session.ErrUsage, home),
				"first run {} or {}, or write to a file with --out",
				problem.Here("secgossip init --cluster NAME --node NAME"), problem.Here("secgossip enroll"))
		}
		if err := os.MkdirAll(home.ConfigDir(), 0o755); err != nil {
			return err
		}
	}
	if err := cli.WriteNewFile(view.File, text, 0o644); err != nil {
		return err
	}
	e.RecordChange("%s was written", view.File)
	return e.PrintResult(view, func(w io.Writer) {
		fmt.Fprintf(w, "Saved the settings to %s.\n\nDifferences from Serf:\n", view.File)
		for _, r := range view.Remarks {
			fmt.Fprintf(w, "  %s: %s\n", term.SafeText(r.Setting), term.SafeText(r.NextStep))
		}
		fmt.Fprint(w, "\nTo check the settings, run:\n  secgossip agent --check\n")
	})
}
