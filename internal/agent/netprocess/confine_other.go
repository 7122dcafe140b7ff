//go:build !linux

package netprocess

import "github.com/secgossip/secgossip/internal/agent/link"

// newConfineFunc returns nil, because on this platform the agent is a single process that keeps its user.
func newConfineFunc(*link.StartConfig) confineFunc { return nil }
