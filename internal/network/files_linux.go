package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/landlock-lsm/go-landlock/landlock"
	llsyscall "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
)

// landlockTruncateABI is the Landlock ABI (Linux 6.2) that also controls truncation. With an
// older one the filter of system calls refuses it.
const landlockTruncateABI = 3

// fileLayer describes what keeps the network process from files that it does not need.
type fileLayer struct {
	mechanism string // empty: only the modes of the files
	problem   error  // why it is not in force
}

func (l fileLayer) isEnforced() bool { return l.mechanism != "" && l.problem == nil }

func (l fileLayer) missingText() string {
	const modes = "only the modes of files keep it from others"
	if l.problem != nil {
		return fmt.Sprintf("%s: %v", modes, l.problem)
	}
	return modes + ": this kernel has no Landlock (Linux 5.13), and an agent that is not root, or lacks CAP_SYS_ADMIN, no mounts of its own"
}

// landlockABI returns the version of Landlock that the kernel has, 0 for none.
func landlockABI() int {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0
	}
	return int(version)
}

// WantsOwnMounts reports whether to start the network process in a mount namespace of its
// own. It then hides the files that it does not need, which takes root, and is done where
// the kernel has no Landlock.
func WantsOwnMounts() bool { return os.Geteuid() == 0 && landlockABI() == 0 }

// restrictFiles restricts this process to the files that an agent needs while it runs, by the
// given version of Landlock.
//
// In node/ it may write files but not read them, since it has the keys already. Only the two
// versions of the keyring stay readable.
func restrictFiles(abi int, order *link.StartConfig, socketFolder string) error {
	const (
		look  = llsyscall.AccessFSReadFile | llsyscall.AccessFSReadDir
		put   = llsyscall.AccessFSWriteFile | llsyscall.AccessFSReadDir | llsyscall.AccessFSRemoveFile | llsyscall.AccessFSMakeReg | llsyscall.AccessFSTruncate
		read  = llsyscall.AccessFSReadFile
		write = llsyscall.AccessFSReadFile | llsyscall.AccessFSWriteFile
		serve = llsyscall.AccessFSMakeSock | llsyscall.AccessFSRemoveFile
	)
	known := []landlock.Config{
		landlock.V1, landlock.V2, landlock.V3, landlock.V4, landlock.V5, landlock.V6, landlock.V7, landlock.V8,
	}
	config := known[min(abi, len(known))-1]
	config.HandledAccessNet = 0 // this process needs the network
	allow := func(rights landlock.AccessFSSet, paths ...string) landlock.FSRule {
		return landlock.PathAccess(rights&config.HandledAccessFS, paths...)
	}
	at, dir := foldersOf(order)
	if err := os.Mkdir(dir.State(), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	dirs, files := systemPaths(at, order.SwitchUser)
	rules := []landlock.Rule{
		allow(put, filepath.Join(string(dir), "node")),
		allow(put|look, dir.State()),
		allow(read, dir.Keyring()...).IgnoreIfMissing(),
		allow(look, append(dirs, "/proc/self")...).IgnoreIfMissing(),
		allow(read, files...).IgnoreIfMissing(),
		allow(write, os.DevNull),
	}
	if socketFolder != "" {
		rules = append(rules, allow(serve, socketFolder))
	}
	if err := config.Restrict(rules...); err != nil {
		return fmt.Errorf("landlock: %w", err)
	}
	if _, err := os.ReadDir("/"); !errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("landlock did not hold: reading / gave %v", err)
	}
	return nil
}

// systemPaths returns what this process goes on reading: what it takes to look up names
// and the local time, and the number of processors that it may use. That includes all of
// /etc and the folder of the list of name servers, since files there are replaced while
// the agent runs. The exception is a home in /etc whose files the process could read by
// their modes, because it runs as their owner: then single files are named, and the
// runner tells it about new name servers.
func systemPaths(at home.Home, switched bool) (dirs, files []string) {
	dirs = []string{"/usr/share/zoneinfo", "/sys/fs/cgroup"}
	resolv, err := filepath.EvalSymlinks("/etc/resolv.conf")
	if err == nil && !strings.HasPrefix(resolv, "/etc/") {
		dirs = append(dirs, filepath.Dir(resolv))
	}
	if switched || !at.InEtc() {
		return append(dirs, "/etc"), nil
	}
	for _, name := range []string{"resolv.conf", "hosts", "nsswitch.conf", "localtime", "services", "protocols", "host.conf", "gai.conf"} {
		files = append(files, filepath.Join("/etc", name))
	}
	return dirs, files
}
