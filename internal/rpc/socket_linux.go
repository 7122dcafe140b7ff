package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// maxSocketPath is the maximum length in bytes of the path in a Unix socket address.
const maxSocketPath = 107

// dialSocket connects to the Unix socket at path. If the path is too long for a socket address, dialSocket
// connects through a descriptor of the socket's folder.
func dialSocket(ctx context.Context, dial dialFunc, path string) (net.Conn, error) {
	if len(path) <= maxSocketPath {
		return dial(ctx, "unix", path)
	}
	// O_PATH needs no read permission, which the local group may lack.
	folder, err := os.OpenFile(filepath.Dir(path), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	conn, err := dial(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d/%s", folder.Fd(), filepath.Base(path)))
	if failure, ok := errors.AsType[*net.OpError](err); ok {
		failure.Addr = &net.UnixAddr{Name: path, Net: "unix"}
	}
	return conn, err
}
