package session

import (
	"slices"

	"github.com/secgossip/secgossip/rpcauth"
)

// IsAllowed is like IsGranted, for a grant with a name, such as query:uptime.
func (s *Session) IsAllowed(need rpcauth.Grant) bool {
	return s.Operator != nil &&
		slices.ContainsFunc(listGrants(s.Operator), func(g rpcauth.Grant) bool { return g.Allows(need) })
}
