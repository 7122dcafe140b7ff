package main

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
)

func TestFlagsAcceptTheSpellingsOfSettings(t *testing.T) {
	var wait time.Duration
	var count int
	var yes bool
	below := &cobra.Command{Use: "below", RunE: func(*cobra.Command, []string) error { return nil }}
	below.Flags().DurationVar(&wait, "wait", 0, "")
	below.Flags().IntVar(&count, "count", 0, "")
	root := &cobra.Command{Use: "root"}
	root.PersistentFlags().BoolVar(&yes, "yes", false, "")
	root.AddCommand(below)
	enableLenientFlagParsing(root)
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	root.SetArgs([]string{"below", "--wait", "3 days", "--count=010", "--yes=On"})
	if err := root.Execute(); err != nil || wait != 72*time.Hour || count != 10 || !yes {
		t.Errorf("got %v, %d, %t, %v", wait, count, yes, err)
	}
	root.SetArgs([]string{"below", "--wait", "30"})
	if err := root.Execute(); err == nil || !strings.Contains(err.Error(), "unit") {
		t.Errorf("got %v, want an error that asks for a unit", err)
	}
}

// Package scalar must parse every duration, number and boolean flag.
func TestEveryTypedFlagUsesTheLenientParser(t *testing.T) {
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			kind := flag.Value.Type()
			if _, typed := flag.Value.(lenientFlag); !typed && !strings.HasPrefix(kind, "string") && kind != "func" && flag.Name != "help" {
				t.Errorf("%s --%s: %s", cmd.CommandPath(), flag.Name, kind)
			}
		})
		for _, below := range cmd.Commands() {
			check(below)
		}
	}
	check(newRootCmd(new(cli.Env)))
}

func TestHelpNamesTheValueOfEveryFlagAndItsRealDefault(t *testing.T) {
	typeOfGo := regexp.MustCompile(`^(string|duration|int|uint)|^strings$|\dh0m|\dm0s`)
	for path, cmd := range commands() {
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if name, _ := pflag.UnquoteUsage(flag); typeOfGo.MatchString(name) || typeOfGo.MatchString(flag.DefValue) {
				t.Errorf("%s: the help shows --%s %s (default %s)", path, flag.Name, name, flag.DefValue)
			}
		})
	}
	for _, path := range []string{"evict", "ban", "unban", "keys rotate", "keys install", "keys use", "keys remove", "pki rotate"} {
		if shown := commands()["secgossip "+path].Flags().Lookup("timeout"); shown == nil || shown.DefValue != "2m" {
			t.Errorf("%s: the help shows --timeout as %v, want the default 2m", path, shown)
		}
	}
}
