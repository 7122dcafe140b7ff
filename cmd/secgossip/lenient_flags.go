package main

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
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
				flag.DefValue = cli.FormatDefaultDuration(flag.DefValue)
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
