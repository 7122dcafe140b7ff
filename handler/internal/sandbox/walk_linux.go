package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/shell"
)

// pathHandle is an open file or folder with its resolved path and its status.
type pathHandle struct {
	fd   int    // O_PATH descriptor; the caller closes it
	path string // without symlinks
	stat unix.Stat_t
}

// openTrustedPath opens path one component at a time. Each component must belong to root or the agent, and
// must not be writable by other users. It resolves symlinks itself, so that it also checks their owners.
//
// Threat L06: after this check, only root and the agent's user can make path refer to another file.
// World-writable directories with the sticky bit, such as /tmp, are accepted. Only the owner of an entry can
// rename or remove it there, and that owner is checked, too.
func openTrustedPath(path string, agentUID int) (pathHandle, error) {
	here, err := openPathComponent(unix.AT_FDCWD, "/", "/")
	if err != nil {
		return pathHandle{}, err
	}
	defer func() { unix.Close(here.fd) }()
	if err := checkPathComponent(here, agentUID); err != nil {
		return pathHandle{}, err
	}
	links := 0
	pending := strings.Split(path, "/")
	for len(pending) > 0 {
		name := pending[0]
		pending = pending[1:]
		if name == "" || name == "." {
			continue
		}
		next, err := openPathComponent(here.fd, name, filepath.Join(here.path, name))
		if err != nil {
			return pathHandle{}, err
		}
		if err := checkPathComponent(next, agentUID); err != nil {
			unix.Close(next.fd)
			return pathHandle{}, err
		}
		if next.stat.Mode&unix.S_IFMT != unix.S_IFLNK {
			unix.Close(here.fd)
			here = next
			continue
		}
		target, err := readLink(next)
		unix.Close(next.fd)
		if err != nil {
			return pathHandle{}, err
		}
		links++
		if links > maxLinks {
			return pathHandle{}, fmt.Errorf("%q: too many symlinks", path)
		}
		if filepath.IsAbs(target) {
			root, err := openPathComponent(unix.AT_FDCWD, "/", "/")
			if err != nil {
				return pathHandle{}, err
			}
			unix.Close(here.fd)
			here = root
		}
		pending = append(strings.Split(target, "/"), pending...)
	}
	end := here
	here.fd = -1 // keeps the deferred Close from closing the result
	return end, nil
}

func openPathComponent(dir int, name, path string) (pathHandle, error) {
	fd, err := unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return pathHandle{}, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	p := pathHandle{fd: fd, path: path}
	if err := unix.Fstat(fd, &p.stat); err != nil {
		unix.Close(fd)
		return pathHandle{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return p, nil
}

func checkPathComponent(p pathHandle, agentUID int) error {
	if uid := int(p.stat.Uid); uid != 0 && uid != agentUID {
		return newOwnerError(p.path, uid, agentUID)
	}
	kind := p.stat.Mode & unix.S_IFMT
	sticky := kind == unix.S_IFDIR && p.stat.Mode&unix.S_ISVTX != 0
	// Symlinks always have mode 0777, which has no effect.
	if kind != unix.S_IFLNK && p.stat.Mode&0o022 != 0 && !sticky {
		return &UnsafeError{p.path, fmt.Sprintf("can be written to by others (mode %04o)", p.stat.Mode&0o7777),
			"chmod go-w " + shell.Quote(p.path)}
	}
	return nil
}

func readLink(p pathHandle) (string, error) {
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(p.fd, "", buf)
	if err != nil {
		return "", &fs.PathError{Op: "readlink", Path: p.path, Err: err}
	}
	if n == 0 || n == len(buf) {
		return "", &fs.PathError{Op: "readlink", Path: p.path, Err: errors.New("unusable target")}
	}
	return string(buf[:n]), nil
}

// reopenFile opens the file of p.fd with flags, even if its path now refers to another file.
func (p pathHandle) reopenFile(flags int) (*os.File, error) {
	fd, err := unix.Open(fdPath(p.fd), flags|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: p.path, Err: err}
	}
	return os.NewFile(uintptr(fd), p.path), nil
}

// fdPath returns the /proc path of a descriptor of this process.
func fdPath(fd int) string { return fmt.Sprintf("/proc/self/fd/%d", fd) }

// OpenTrusted opens a regular file for reading. It returns an error if other users than root and agentUID can change
// the file or its absolute path.
func OpenTrusted(path string, agentUID int) (*os.File, error) {
	found, err := openTrustedPath(path, agentUID)
	if err != nil {
		return nil, err
	}
	defer unix.Close(found.fd)
	if found.stat.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, fmt.Errorf("%q is not a regular file", path)
	}
	return found.reopenFile(unix.O_RDONLY)
}
