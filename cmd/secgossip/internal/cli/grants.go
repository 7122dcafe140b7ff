package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/rpcauth"
)

// commandGrants holds the grants of the commands that always need the same grants. It omits get and invite, because
// the user must choose between their grants.
var commandGrants = map[string][]rpcauth.Grant{
	"members": {"members:read"}, "info": {"members:read"}, "rtt": {"members:read"},
	"status": {"members:read", "keys:read"}, "top": {"members:read", "keys:read"},
	"stream": {"monitor"}, "monitor": {"monitor"}, "handlers": {"monitor"}, "handlers runs": {"monitor"},
	"keys list": {"keys:read"}, "keys status": {"keys:read"}, "keys rotate": {"keys:rotate"},
	"keys install": {"keys:rotate"}, "keys use": {"keys:rotate"}, "keys remove": {"keys:rotate"},
	"tags": {"node:tags"}, "join": {"node:join"}, "leave": {"node:leave"}, "force-leave": {"node:leave"},
	"evict": {"node:evict"}, "ban": {"node:evict"}, "unban": {"node:evict"},
	"reload": {"admin"}, "audit show": {"admin"},
}

// listNeededGrants returns the grants that cmd needs, or nil if its command line does not determine them.
func listNeededGrants(cmd *cobra.Command, args []string) []rpcauth.Grant {
	command := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
	isName := len(args) > 0 && rpcauth.CheckEventName(args[0]) == nil // a name is never a glob
	switch {
	case isName && (command == "event" || command == "set" || command == "unset"):
		return []rpcauth.Grant{rpcauth.EventGrant(args[0])}
	case isName && command == "query":
		return []rpcauth.Grant{rpcauth.QueryGrant(args[0])}
	case command == "evict" && cmd.Flags().Changed("list"):
		return commandGrants["members"]
	}
	return commandGrants[command]
}
