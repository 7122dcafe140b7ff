package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/lists"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
)

// FlagError converts a flag error to a usage error, with a hint for a typo or a missing dash. After the first
// argument, flags need two dashes.
func FlagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	wrong := fmt.Errorf("%w: %w", session.ErrUsage, err)
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		// The text of pflag would repeat the value, which our parsers quote.
		wrong = fmt.Errorf("%w: invalid value for --%s: %w", session.ErrUsage, invalid.GetFlag().Name, invalid.Unwrap())
		if invalid.GetFlag().Name == "rolling" {
			return problem.New(wrong, "--rolling needs a number of hosts, as in --rolling 1")
		}
	}
	if !errors.As(err, &unknown) {
		return wrong
	}
	if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 { // the flag follows an unknown subcommand
		if err := cmd.ValidateArgs(cmd.Flags().Args()); err != nil {
			return err
		}
	}
	name, _, _ := strings.Cut(unknown.GetSpecifiedShortnames(), "=")
	if cmd.Flags().Lookup(name) != nil {
		return problem.New(wrong, "write the flag with two dashes: --{}", name)
	}
	flag := cmp.Or(name, unknown.GetSpecifiedName())
	if slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool { return sub.Name() == flag }) {
		return problem.New(wrong, "{} is a command, not a flag. See {}", flag,
			problem.Here(cmd.CommandPath()+" {1} --help", flag))
	}
	if hint := hostFlagHint(cmd, flag); hint != nil {
		return problem.New(wrong, "{}", hint)
	}
	if nearest := scalar.NearestWord(unknown.GetSpecifiedName(), flagNames(cmd)); nearest != "" {
		return problem.New(wrong, "did you mean --{}? See {}", nearest, problem.Here(cmd.CommandPath()+" --help"))
	}
	return wrong
}

// UsageArgs wraps an argument check, so that it returns usage errors.
func UsageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		switch {
		case err == nil:
			return nil
		case cmd.HasSubCommands(): // the argument is an unknown subcommand
			return problem.New(fmt.Errorf("%w: %w", session.ErrUsage, err), "{}", unknownCommandHint(cmd, args[0]))
		}
		return fmt.Errorf("%w: wrong number of arguments: expected `%s`", session.ErrUsage,
			strings.TrimSuffix(cmd.UseLine(), " [flags]"))
	}
}

// WithArgsHint adds a hint to the errors of an argument check, if an argument contains the given text.
func WithArgsHint(check cobra.PositionalArgs, text, hint string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if err != nil && strings.Contains(strings.Join(args, " "), text) {
			return problem.New(err, hint)
		}
		return err
	}
}

// NewGroupCmd returns a command that only groups subcommands.
func NewGroupCmd(use, short, example string, below ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:     use,
		Short:   short,
		Example: example,
		RunE: func(cmd *cobra.Command, _ []string) error {
			names := strings.Join(visibleCommands(cmd), ", ")
			return MissingSubcommandError(cmd, "no command given: expected one of "+names)
		},
	}
	cmd.AddCommand(below...)
	return cmd
}

// Subcommand returns the subcommand of cmd with the given name, or nil.
func Subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, below := range cmd.Commands() {
		if below.Name() == name {
			return below
		}
	}
	return nil
}

// pathOf returns the key of cmd in session.Commands.
func pathOf(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// HideCommands removes commands from the help, because users rarely type them. The commands still work and
// keep their manual pages.
func HideCommands(commands ...*cobra.Command) []*cobra.Command {
	for _, cmd := range commands {
		cmd.Hidden = true
		cmd.Annotations = map[string]string{ManPageAnnotation: ""}
	}
	return commands
}

// ManPageAnnotation is the annotation for a hidden command that has a manual page.
const ManPageAnnotation = "manual page"

// MissingSubcommandError returns a usage error for a command line without a subcommand. If no flag is set, it prints
// the help instead of the error message.
func MissingSubcommandError(cmd *cobra.Command, wrong string) error {
	err := fmt.Errorf("%w: %s", session.ErrUsage, wrong)
	if cmd.Flags().NFlag() > 0 {
		return err
	}
	return errors.Join(ErrReported, err, cmd.Help())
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
	help := problem.Here(cmd.CommandPath() + " --help")
	if hint := synonymHint(cmd, word); hint != nil {
		return problem.Do("{}. To list all commands, run {}", hint, help)
	}
	var candidates []problem.Fix
	for _, group := range cmd.Commands() {
		if below := Subcommand(group, word); below != nil && below.IsAvailableCommand() {
			candidates = append(candidates, problem.Here(below.CommandPath()))
		}
	}
	if nearest := scalar.NearestWord(word, visibleCommands(cmd)); nearest != "" {
		candidates = append(candidates, problem.Here(cmd.CommandPath()+" {1}", nearest))
	}
	if len(candidates) == 0 {
		return problem.Do("to list all commands, run {}", help)
	}
	return problem.Do("did you mean {}? To list all commands, run {}", problem.Join(" or ", candidates...), help)
}
