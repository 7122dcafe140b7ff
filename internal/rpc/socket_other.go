//go:build !linux

package rpc

import (
	"context"
	"net"
)

// dialSocket connects to the Unix socket at path.
func dialSocket(ctx context.Context, dial dialFunc, path string) (net.Conn, error) {
	return dial(ctx, "unix", path)
}
