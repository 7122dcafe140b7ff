package sshcmd

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/via"
	"github.com/secgossip/secgossip/internal/problem"
)

// parseHosts returns the destinations in the value of --via HOST[,HOST...], in their order and without repetitions.
// Blanks and line ends also separate hosts, as in "$(cat hosts)". An empty entry between commas is an error, because
// an unset variable must not leave a host out. So is a wrong destination, before any host has changed.
func parseHosts(list string) ([]string, error) {
	var hosts []string
	for entry := range strings.SplitSeq(list, ",") {
		words := strings.FieldsFunc(entry, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
		if len(words) == 0 {
			return nil, problem.New(fmt.Errorf("%w: --via %.200q: the list has an empty entry", session.ErrUsage, list),
				"specify each host, as in --via root@203.0.113.7,deploy@192.0.2.33")
		}
		for _, host := range words {
			if err := via.CheckDestination(host); err != nil {
				return nil, err
			}
			if !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts, nil
}

// checkOneArgWithHosts checks the arguments of a command with a list of hosts. A space in that list adds an argument.
func checkOneArgWithHosts(cmd *cobra.Command, args []string) error {
	err := cli.UsageArgs(cobra.ExactArgs(1))(cmd, args)
	if len(args) > 1 && cmd.Flags().Changed("via") {
		return problem.New(err, "separate the --via hosts with commas and no spaces")
	}
	return err
}
