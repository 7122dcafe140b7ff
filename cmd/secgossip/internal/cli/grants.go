package cli

import (
	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/rpcauth"
)

// listNeededGrants returns the grants that cmd needs, or nil if its command line does not determine them.
func listNeededGrants(cmd *cobra.Command, args []string) []rpcauth.Grant {
	command := session.Commands[pathOf(cmd)]
	isName := len(args) > 0 && rpcauth.CheckEventName(args[0]) == nil // a name is never a glob
	switch {
	case isName && command.NameVerb != "":
		return []rpcauth.Grant{rpcauth.Grant(string(command.NameVerb) + args[0])}
	case isName && pathOf(cmd) == "handlers runs":
		return []rpcauth.Grant{rpcauth.EventGrant(args[0])}
	case pathOf(cmd) == "evict" && cmd.Flags().Changed("list"):
		return session.Commands["members"].Grants
	}
	return command.Grants
}
