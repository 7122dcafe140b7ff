package main

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/internal/scalar"
)

// lenientFlag reads the value of a flag as settings are read, and has package pflag store it.
type lenientFlag struct {
	pflag.Value
	normalize func(text string) (string, error) // as pflag wants it
}

// Type is what the help shows behind the name of the flag.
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

// readFlagsAsSettings has the flags of cmd and of all commands below it take times, numbers, yes and no
// as people type them: see package value.
func readFlagsAsSettings(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() == "duration" {
				flag.DefValue = formatDefaultDuration(flag.DefValue)
			}
			if spelled := normalizerFor(flag.Value.Type()); spelled != nil {
				flag.Value = lenientFlag{flag.Value, spelled}
			}
			if flag.DefValue == "0s" {
				flag.DefValue = "0" // which the help leaves out, for a value that pflag does not know
			}
		})
	}
	for _, below := range cmd.Commands() {
		readFlagsAsSettings(below)
	}
}

// normalizerFor returns what brings a value of a type into pflag's spelling, or nil.
func normalizerFor(kind string) func(string) (string, error) {
	switch {
	case kind == "duration":
		return func(text string) (string, error) {
			d, err := scalar.ParseDuration(text)
			return d.String(), err
		}
	case kind == "bool":
		return func(text string) (string, error) {
			yes, err := scalar.ParseYes(text)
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

// formatDefaultDuration returns a default as the help shows times.
func formatDefaultDuration(text string) string {
	d, err := scalar.ParseDuration(text)
	if err != nil {
		return text
	}
	return scalar.FormatDuration(d)
}
