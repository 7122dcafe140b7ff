package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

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

// defaultOverflowUID is the kernel's default for /proc/sys/kernel/overflowuid.
const defaultOverflowUID = 65534

// findOverflowUID returns the user ID that Linux reports for each peer that the user namespace of this process does not
// map. It returns unknownUser if the namespace maps all users. See user_namespaces(7).
func findOverflowUID(readFile func(string) ([]byte, error)) int {
	mapping, err := readFile("/proc/self/uid_map")
	if err != nil || strings.Join(strings.Fields(string(mapping)), " ") == "0 0 4294967295" {
		return unknownUser
	}
	text, _ := readFile("/proc/sys/kernel/overflowuid") // a service manager may hide this file
	if uid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		return uid
	}
	return defaultOverflowUID
}

// peerUID returns the Unix user at the other end of conn, or unknownUser.
func peerUID(conn net.Conn) int {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return unknownUser
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return unknownUser
	}
	uid := unknownUser
	_ = raw.Control(func(fd uintptr) {
		if peer, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED); err == nil {
			uid = int(peer.Uid)
		}
	})
	return uid
}
