package main

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/prompt"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// lenientFlag is a pflag.Value that accepts the same spellings as the settings file.
type lenientFlag struct {
	pflag.Value
	normalize func(text string) (string, error) // converts a value to pflag's syntax
}

// Type returns the placeholder that the help prints after the flag name.
func (f lenientFlag) Type() string {
	switch kind := f.Value.Type(); kind {
	case "duration":
		return "DURATION"
	case "int", "uint32":
		return "NUMBER"
	default:
		return kind
	}
}

func (f lenientFlag) Set(text string) error {
	plain, err := f.normalize(text)
	if err != nil {
		return err
	}
	return f.Value.Set(plain)
}

// enableLenientFlagParsing makes the flags of cmd and its subcommands parse durations, numbers and booleans with
// package scalar.
func enableLenientFlagParsing(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() == "duration" {
				flag.DefValue = formatDefaultDuration(flag.DefValue)
			}
			if spelled := normalizerFor(flag.Value.Type()); spelled != nil {
				flag.Value = lenientFlag{flag.Value, spelled}
			}
			if flag.DefValue == "0s" {
				flag.DefValue = "0" // pflag omits the default "0" from the help, but not "0s"
			}
		})
	}
	for _, below := range cmd.Commands() {
		enableLenientFlagParsing(below)
	}
}

// normalizerFor returns a function that converts a value of the given flag type to pflag's syntax. It returns
// nil for other types.
func normalizerFor(kind string) func(string) (string, error) {
	switch {
	case kind == "duration":
		return func(text string) (string, error) {
			d, err := scalar.ParseDuration(text)
			return d.String(), err
		}
	case kind == "bool":
		return func(text string) (string, error) {
			yes, err := scalar.ParseBool(text)
			return strconv.FormatBool(yes), err
		}
	case slices.Contains([]string{"int", "uint32"}, kind):
		return func(text string) (string, error) {
			n, err := scalar.ParseNumber(text)
			return strconv.Itoa(n), err
		}
	}
	return nil
}

// formatDefaultDuration formats a default duration for the help. It returns any other text unchanged.
func formatDefaultDuration(text string) string {
	d, err := scalar.ParseDuration(text)
	if err != nil {
		return text
	}
	return scalar.FormatDuration(d)
}

// handlerWait holds the flags of a command that waits for handlers.
type handlerWait struct {
	limit       time.Duration // of the wait, or of each step of a rollout
	showsOutput bool          // --output
}

// addOutputFlag adds the flag --output.
func addOutputFlag(cmd *cobra.Command, showsOutput *bool) {
	cmd.Flags().BoolVar(showsOutput, "output", false, "print the output of the handlers during the wait")
}

// checkOutputFlag returns a usage error if --output is set for a command that does not wait for handlers.
func checkOutputFlag(showsOutput, waits bool, waitFlag string) error {
	if showsOutput && !waits {
		return fmt.Errorf("%w: --output needs %s", session.ErrUsage, waitFlag)
	}
	return nil
}

// addNewPassphraseFlags adds --create-passphrase-file, and the flag fileFlag, which names an existing passphrase file.
func addNewPassphraseFlags(flags *pflag.FlagSet, source *prompt.NewSource, fileFlag, usage string) {
	source.FileFlag = fileFlag
	flags.StringVar(&source.File, fileFlag, "", usage)
	flags.StringVar(&source.FileToCreate, "create-passphrase-file", "",
		"like --"+fileFlag+", but first write a random passphrase to `FILE` if it does not exist")
}

// addGlobalFlags adds the flags that all commands have, and turns the errors of all flags into usage errors.
func (e *env) addGlobalFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVar(&e.homeDir, "home", "", "use the identity and settings in `DIR` "+
		"(default $SECGOSSIP_HOME, else /etc/secgossip as root, else ~/.config/secgossip)")
	flags.StringVar(&e.rpcAddr, "rpc-addr", "",
		"call the agent at `[NODE@]HOST:PORT`, or a list with commas (default: see secgossip agents)")
	flags.BoolVar(&e.json, "json", false, "print the result as JSON")
	flags.DurationVar(&e.timeout, "timeout", defaultTimeout, "wait this long for the agent")
	root.SetFlagErrorFunc(flagError)
}
