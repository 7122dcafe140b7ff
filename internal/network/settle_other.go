//go:build !linux

package network

import "github.com/secgossip/secgossip/internal/link"

// settleAs returns nil: on this system the agent is one process, which keeps its user.
func newConfineFunc(*link.Order) confine { return nil }
