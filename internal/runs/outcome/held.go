package outcome

import (
	"strings"
	"time"
)

// HoldTimeout is the timeout that marks a built-in query as held. A node answers such a query when its handlers have
// ended. The timeout carries this request, because older nodes reject a query with an unknown field.
const HoldTimeout = 3*time.Minute + time.Millisecond

// IsHeldQuery reports whether a query with this name and this timeout is held.
func IsHeldQuery(name string, timeout time.Duration) bool {
	return timeout == HoldTimeout && strings.HasPrefix(name, "_")
}
