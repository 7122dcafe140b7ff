package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// namespace is one kind of Linux namespace.
type namespace struct {
	name string // in /proc/PID/ns
	flag uintptr
}

// namespaces are those that every run gets if the agent may make them.
//
// The shim is process 1 of its process namespace: when it ends or is killed, the kernel
// kills everything the program started, whatever its session or process group.
var namespaces = []namespace{
	{"pid", unix.CLONE_NEWPID},
	{"ipc", unix.CLONE_NEWIPC},
	{"uts", unix.CLONE_NEWUTS},
	{"cgroup", unix.CLONE_NEWCGROUP},
	{"net", unix.CLONE_NEWNET},
	{"mnt", unix.CLONE_NEWNS},
}

// isolation says how runs get their namespaces. Stronger isolation has a higher value:
// the self-test starts with the strongest and settles for the first that this host
// allows.
type isolation int

const (
	// noIsolation: runs have no namespaces of their own.
	noIsolation isolation = iota
	// singleUserNamespace: in a user namespace that contains only the handler's user. Most kernels
	// let any user make one; container runtimes mostly do not.
	singleUserNamespace
	// privilegedNamespaces: through the agent's CAP_SYS_ADMIN.
	privilegedNamespaces
	// identityUserNamespace: in a user namespace that maps the same users as the agent's. Only root
	// can make one. A program sees no difference, but its processes are counted
	// separately.
	identityUserNamespace
)

// bestIsolation is the strongest isolation that an agent may get for this account.
func bestIsolation(who account) isolation {
	if who.isOtherUser {
		return identityUserNamespace
	}
	return singleUserNamespace
}

// hasUserNamespace reports whether runs have a user namespace, in which the shim holds every
// capability.
func (i isolation) hasUserNamespace() bool {
	return i == singleUserNamespace || i == identityUserNamespace
}

// runNamespaces are the namespaces of this program's runs. A program that may use the
// network stays in the host's network namespace; one that cannot get its own /proc stays
// among the host's processes.
func (c *Confinement) runNamespaces() (list []namespace) {
	for _, ns := range namespaces {
		if ns.flag == unix.CLONE_NEWNET && c.permissions.Network || ns.flag == unix.CLONE_NEWPID && c.sharesProcesses {
			continue
		}
		list = append(list, ns)
	}
	if c.isolation.hasUserNamespace() {
		list = append(list, namespace{"user", unix.CLONE_NEWUSER})
	}
	return list
}

// canEmptyBounding reports whether the shim has CAP_SETPCAP, without which it cannot
// empty the bounding set.
func (c *Confinement) canEmptyBounding() bool {
	return c.account.isOtherUser && c.canDropAll || c.isolation.hasUserNamespace()
}

// hasPIDNamespace reports whether runs have a process namespace.
func (c *Confinement) hasPIDNamespace() bool { return c.isolation != noIsolation && !c.sharesProcesses }

// countsOwnProcesses reports whether the process limit counts only the processes of the run.
// Since Linux 5.14 the kernel counts per user namespace. Otherwise it counts every
// process of the same user on the host, in other containers too, and a limit would make
// programs fail because of what others do.
func (c *Confinement) countsOwnProcesses() bool {
	return c.isolation.hasUserNamespace() && countsByNamespace()
}

// countsByNamespace reports whether this is Linux 5.14 or later. Only the version tells:
// the system call and its errors did not change.
func countsByNamespace() bool {
	var name unix.Utsname
	var major, minor int
	if unix.Uname(&name) != nil {
		return false
	}
	_, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return err == nil && (major > 5 || major == 5 && minor >= 14)
}

// confinesSignals reports whether runs can neither signal processes outside nor reach their
// abstract sockets.
func (c *Confinement) confinesSignals() bool {
	return c.landlock >= signalLandlock || c.hasPIDNamespace() && !c.permissions.Network
}

// startInNamespaces makes a process that is about to be started begin in these new namespaces.
func startInNamespaces(sys *syscall.SysProcAttr, list []namespace) {
	// The shim needs it to mount, and drops it with the others.
	sys.AmbientCaps = append(sys.AmbientCaps, unix.CAP_SYS_ADMIN)
	for _, ns := range list {
		if ns.flag == unix.CLONE_NEWNS {
			sys.Unshareflags = ns.flag // Go makes the mounts private only for this field.
		} else {
			sys.Cloneflags |= ns.flag
		}
	}
}

// namespaceID identifies the namespace that this process is in.
func namespaceID(name string) (string, error) { return os.Readlink("/proc/self/ns/" + name) }

// namespaceErrPrefix is the prefix of every error about namespaces, from whichever process.
// The self-test then tries weaker isolation.
const namespaceErrPrefix = "namespaces: "

// procErrPrefix is the prefix of errors about the run's own /proc. In a user namespace the
// kernel allows none while parts of the host's are hidden, as container runtimes hide
// them.
const procErrPrefix = "mounting /proc: "

// idMappings reads the id mapping of this process's user namespace and returns one that
// keeps the same ids in a child namespace.
func idMappings(file string) (list []syscall.SysProcIDMap, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		var inside, outside, size int
		if _, err := fmt.Sscan(line, &inside, &outside, &size); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		list = append(list, syscall.SysProcIDMap{ContainerID: inside, HostID: inside, Size: size})
	}
	return list, nil
}

// scratchBytesPerFile limits the number of files: 16,384 in 64 MiB.
const scratchBytesPerFile = 4 << 10

// isolate gives this run a file system view of its own: a /proc that shows only its own
// processes, and an in-memory scratch directory that has a fixed size and is gone with
// the last process. It needs CAP_SYS_ADMIN, which the shim drops later. The mount
// namespace is private, so nothing outside changes.
func isolate(spec *spec) error {
	if len(spec.Namespaces) == 0 {
		return nil
	}
	if !spec.usesMountTree() {
		return mountProcAndScratch(spec, "/")
	}
	t, err := newMountTree(spec)
	if err != nil {
		return err
	}
	return errors.Join(mountProcAndScratch(spec, t.root), t.mountWritable(spec.Writable), t.pivotInto())
}

// mountProcAndScratch mounts the /proc and the scratch directory of this run below root.
func mountProcAndScratch(spec *spec, root string) error {
	const flags = unix.MS_NOSUID | unix.MS_NODEV
	if spec.hasPIDNamespace() {
		// Read-only: if the host's /proc is, a user namespace allows nothing else.
		if err := unix.Mount("proc", filepath.Join(root, "proc"), "proc", flags|unix.MS_NOEXEC|unix.MS_RDONLY, ""); err != nil {
			return fmt.Errorf(procErrPrefix+"%w", err)
		}
	}
	// Empty files take memory too, hence one inode for each 4 KiB. The owner is this
	// process's user, not the one in the spec, so that verify notices a difference.
	options := fmt.Sprintf("size=%d,nr_inodes=%d,mode=0700,uid=%d,gid=%d",
		spec.Permissions.Scratch, max(spec.Permissions.Scratch/scratchBytesPerFile, 64), os.Getuid(), os.Getgid())
	if err := unix.Mount("scratch", filepath.Join(root, spec.Work), "tmpfs", flags, options); err != nil {
		return fmt.Errorf("mounting the scratch on %q: %w", spec.Work, err)
	}
	return nil
}

// verifyIsolation checks that this process is not in the agent's namespaces, and has its
// own /proc and scratch directory.
func verifyIsolation(spec *spec) error {
	for name, agents := range spec.Namespaces {
		if own, err := namespaceID(name); err != nil || own == agents {
			return fmt.Errorf("the %s namespace is the agent's, %s (%v)", name, own, err)
		}
	}
	if len(spec.Namespaces) == 0 {
		return nil
	}
	if self, err := os.Readlink("/proc/self"); spec.hasPIDNamespace() && (err != nil || self != "1" || os.Getpid() != 1) {
		return fmt.Errorf("this is process %d, and %q in /proc (%v), not 1", os.Getpid(), self, err)
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(".", &fs); err != nil || fs.Type != unix.TMPFS_MAGIC {
		return fmt.Errorf("the scratch is on a file system of type %#x (%v)", fs.Type, err)
	}
	var top unix.Statfs_t
	if err := unix.Statfs("/", &top); spec.usesMountTree() && (err != nil || top.Flags&unix.ST_RDONLY == 0) {
		return fmt.Errorf("the file system can be written to (%v)", err)
	}
	if size := uint64(fs.Bsize) * fs.Blocks; size > spec.Permissions.Scratch+uint64(os.Getpagesize()) {
		return fmt.Errorf("the scratch holds %d bytes, not %d", size, spec.Permissions.Scratch)
	}
	return nil
}
