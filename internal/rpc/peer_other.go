//go:build !linux

package rpc

import "net"

// peerUID returns unknownUser, because the peer's user is not available on this platform.
func peerUID(net.Conn) int { return unknownUser }

// findOverflowUID returns unknownUser, because this platform has no user namespaces.
func findOverflowUID(func(string) ([]byte, error)) int { return unknownUser }
