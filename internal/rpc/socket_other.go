//go:build !linux

package rpc

import (
	"context"
	"fmt"
	"io/fs"
	"net"
)

// dialSocket returns fs.ErrNotExist without a connection attempt. Agents are supported only on Linux, so another
// program would answer at the path.
func dialSocket(context.Context, dialFunc, string) (net.Conn, error) {
	return nil, fmt.Errorf("the socket of an agent is used only on Linux: %w", fs.ErrNotExist)
}

// peerUID returns unknownUser, because the peer's user is not available on this platform.
func peerUID(net.Conn) int { return unknownUser }

// findOverflowUID returns unknownUser, because this platform has no user namespaces.
func findOverflowUID(func(string) ([]byte, error)) int { return unknownUser }
