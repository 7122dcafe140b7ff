package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/internal/problem"
)

func newManCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write the manual pages of all commands",
		Example: `  # Install the manual pages for all users
  secgossip man /usr/local/share/man/man1`,
		Args:   cli.UsageArgs(cobra.ExactArgs(1)),
		Hidden: true, // packages already include the pages
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := writePages(args[0], cmd.Root()); err != nil {
				return problem.New(err, "specify an existing folder that you can write to")
			}
			return nil
		},
	}
}

// writePages writes the manual pages of cmd and its subcommands to dir.
func writePages(dir string, cmd *cobra.Command) error {
	if err := os.WriteFile(filepath.Join(dir, pageName(cmd)+".1"), manPage(cmd), 0o644); err != nil {
		return err
	}
	for _, below := range documentedCommands(cmd) {
		if err := writePages(dir, below); err != nil {
			return err
		}
	}
	return nil
}

// documentedCommands returns the subcommands of cmd that have a manual page.
func documentedCommands(cmd *cobra.Command) (all []*cobra.Command) {
	for _, below := range cmd.Commands() {
		if _, hidden := below.Annotations[cli.ManPageAnnotation]; hidden || below.IsAvailableCommand() {
			all = append(all, below)
		}
	}
	return all
}

func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage returns the manual page of a command in man(7) format.
func manPage(cmd *cobra.Command) []byte {
	var out bytes.Buffer
	heading := func(name string) { fmt.Fprintf(&out, ".SH %s\n", name) }
	// entry writes a term and its description.
	entry := func(term, text string) { fmt.Fprintf(&out, ".TP\n.B %s\n%s\n", roff(term), roff(text)) }

	fmt.Fprintf(&out, ".TH %s 1 \"\" \"secgossip %s\" \"secgossip\"\n",
		roff(strings.ToUpper(pageName(cmd))), roff(release()))
	heading("NAME")
	fmt.Fprintf(&out, "%s \\- %s\n", roff(pageName(cmd)), roff(cmd.Short))
	heading("SYNOPSIS")
	fmt.Fprintf(&out, ".B %s\n", roff(cmd.UseLine()))
	if text := readDescription(cmd); text != "" {
		heading("DESCRIPTION")
		out.WriteString(formatVerbatim(strings.TrimSpace(text)))
	}
	if below := documentedCommands(cmd); len(below) > 0 {
		heading("COMMANDS")
		for _, sub := range below {
			entry(strings.TrimPrefix(sub.CommandPath(), cmd.CommandPath()+" "), sub.Short)
		}
	}
	for _, flags := range []struct{ title, usages string }{
		{"OPTIONS", cmd.LocalFlags().FlagUsages()},
		{`"OPTIONS OF ALL COMMANDS"`, cmd.InheritedFlags().FlagUsages()},
	} {
		if flags.usages != "" {
			heading(flags.title)
		}
		for line := range strings.Lines(flags.usages) {
			// pflag separates its two columns with at least three spaces.
			term, text, _ := strings.Cut(strings.TrimSpace(line), "   ")
			entry(term, strings.TrimSpace(text))
		}
	}
	heading("EXAMPLES")
	out.WriteString(formatVerbatim(cmd.Example))
	if cmd.HasParent() {
		heading(`"SEE ALSO"`)
		fmt.Fprintf(&out, ".BR %s (1)\n", roff(pageName(cmd.Parent())))
	}
	return out.Bytes()
}

// formatVerbatim returns roff markup that keeps the line breaks of text.
func formatVerbatim(text string) string { return ".nf\n" + roff(text) + "\n.fi\n" }

// roff escapes text for a manual page, so that roff interprets no line as a request.
func roff(text string) string {
	lines := strings.Split(strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text), "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
			lines[i] = `\&` + line
		}
	}
	return strings.Join(lines, "\n")
}
