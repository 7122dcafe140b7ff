package main

import (
	"embed"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// commandGroup is a titled section of the command list in the help.
type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// commandList is the list of commands in the top-level help.
type commandList struct {
	commonGroups []commandGroup // shown with a description for each command
	otherGroups  []commandGroup // shown with command names only
}

// addTo adds the commands to root, whose help then shows this list.
func (l commandList) addTo(root *cobra.Command) {
	for _, group := range slices.Concat(l.commonGroups, l.otherGroups) {
		root.AddCommand(group.commands...)
	}
	usual := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd != root {
			return usual(cmd)
		}
		l.write(root.OutOrStderr(), root)
		return nil
	})
}

func (l commandList) write(w io.Writer, root *cobra.Command) {
	fmt.Fprintf(w, "Usage:\n  %s COMMAND [ARGUMENT...]\n", root.Name())
	for _, group := range l.commonGroups {
		fmt.Fprintf(w, "\n%s:\n", group.title)
		for _, cmd := range group.commands {
			fmt.Fprintf(w, "  %-12s %s\n", cmd.Name(), cmd.Short)
		}
	}
	fmt.Fprintln(w, "\nMore commands:")
	for _, group := range l.otherGroups {
		names := lists.Convert(group.commands, (*cobra.Command).Name)
		fmt.Fprintf(w, "  %-17s %s\n", group.title, strings.Join(names, ", "))
	}
	fmt.Fprintf(w, "\nExample:\n%s\n\nFlags of all commands:\n%s\nRun `%s COMMAND --help` for details on a command.\n",
		root.Example, root.PersistentFlags().FlagUsages(), root.Name())
}

// hideCommands removes commands from the help, because users rarely type them. The commands still work and
// keep their manual pages.
func hideCommands(commands ...*cobra.Command) []*cobra.Command {
	for _, cmd := range commands {
		cmd.Hidden = true
		cmd.Annotations = map[string]string{manPageAnnotation: ""}
	}
	return commands
}

// manPageAnnotation is the annotation for a hidden command that has a manual page.
const manPageAnnotation = "manual page"

// missingSubcommandError returns a usage error for a command line without a subcommand. If no flag is set, it prints
// the help instead of the error message.
func missingSubcommandError(cmd *cobra.Command, wrong string) error {
	err := fmt.Errorf("%w: %s", session.ErrUsage, wrong)
	if cmd.Flags().NFlag() > 0 {
		return err
	}
	return errors.Join(errReported, err, cmd.Help())
}

// visibleCommands returns the names of the subcommands that the help lists.
func visibleCommands(cmd *cobra.Command) []string {
	return lists.NamesWhere(cmd.Commands(), func(below *cobra.Command) (string, bool) {
		return below.Name(), below.IsAvailableCommand()
	})
}

func flagNames(cmd *cobra.Command) (names []string) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	return names
}

// unknownCommandHint returns the hint for an unknown subcommand. It suggests the commands of that name in groups, and
// a command with a similar name.
func unknownCommandHint(cmd *cobra.Command, word string) problem.Fix {
	all := problem.Do("{} lists the commands", problem.Here(cmd.CommandPath()+" --help"))
	var candidates []problem.Fix
	for _, group := range cmd.Commands() {
		if below := subcommand(group, word); below != nil && below.IsAvailableCommand() {
			candidates = append(candidates, problem.Here(below.CommandPath()))
		}
	}
	if nearest := scalar.NearestWord(word, visibleCommands(cmd)); nearest != "" {
		candidates = append(candidates, problem.Here(cmd.CommandPath()+" {1}", nearest))
	}
	if len(candidates) == 0 {
		return all
	}
	return problem.Do("do you mean {}? {}", problem.Join(" or ", candidates...), all)
}

// helpFiles holds the long description of each command, in a file with the name of its manual page.
//
//go:embed help
var helpFiles embed.FS

// useHelpFiles makes the help of every command show its long description. The description is read only for the help,
// so that other calls do not pay for it at startup.
func useHelpFiles(root *cobra.Command) {
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if text := readDescription(cmd); text != "" {
			cmd.Long = text
		}
		printHelp(cmd, args)
	})
}

// readDescription returns the long description of cmd, or "" if the command has no file in helpFiles.
func readDescription(cmd *cobra.Command) string {
	text, _ := helpFiles.ReadFile("help/" + pageName(cmd) + ".txt") // only a missing file causes an error
	return string(text)
}
