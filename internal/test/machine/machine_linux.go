package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// A Machine is a systemd instance that runs as process 1 in its own namespaces and cgroup. It uses the
// programs of this host, unless InstallBareDebian has installed a system for it. Its /etc, /root, /srv,
// /usr/local and /var are folders of the test. It does not affect the host's systemd.
type Machine struct {
	T testing.TB // test or subtest that receives failures

	folder    string
	namespace *lab.Namespace
	sharedDir string
	cgroup    string
	systemd   *exec.Cmd
	stderr    strings.Builder // standard error of the process that starts systemd
}

// processName is the argv[0] with which the test binary sets up a machine and executes systemd.
const processName = "secgossip-test-machine"

const systemdPath = "/usr/lib/systemd/systemd"

// Main must be called at the start of TestMain. If Boot has re-executed the test binary, Main executes
// systemd and does not return.
func Main() {
	if os.Args[0] != processName {
		return
	}
	runtime.LockOSThread() // namespaces apply per thread
	err := execSystemd(os.Args[1], os.Args[2], os.Args[3])
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// New creates a machine without booting it. It skips the test if this host cannot run machines. The machine
// stores its files in folder, uses the network namespace at, and mounts shared as /mnt.
func New(t testing.TB, folder string, at *lab.Namespace, shared string) *Machine {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a systemd of its own needs root")
	}
	for _, needed := range []string{systemdPath, "/usr/bin/nsenter"} {
		if _, err := os.Stat(needed); err != nil {
			missing.SkipPrivilegedf(t, "%v", err)
		}
	}
	m := &Machine{T: t, folder: folder, namespace: at, sharedDir: shared}
	var err error
	if m.cgroup, err = makeCgroup(); err != nil {
		missing.SkipPrivilegedf(t, "no cgroup for a systemd of its own: %v", err)
	}
	t.Cleanup(func() { removeCgroups(t, m.cgroup) })
	t.Cleanup(m.CutPower)
	for _, folder := range append(folders, "etc/systemd/system", "usr/local/bin", "usr/local/lib", "var/lib", "var/log") {
		if err := os.MkdirAll(m.Path(folder), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{"passwd", "group", "nsswitch.conf", "ld.so.cache"} {
		if _, err := os.Stat(m.Path("etc/" + file)); err == nil {
			continue
		}
		content, err := os.ReadFile(filepath.Join("/etc", file))
		if err == nil {
			m.Write("etc/"+file, string(content), 0o644)
		} else if !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	m.Write("etc/machine-id", strings.Repeat("5", 32)+"\n", 0o644)
	for _, unwanted := range []string{"getty.target", "systemd-logind.service", "dbus.service", "dbus.socket"} {
		if err := os.Symlink(os.DevNull, m.Path("etc/systemd/system/"+unwanted)); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// folders lists the directories of a machine that are bind mounts of the test's folders.
var folders = []string{"etc", "root", "srv", "usr/local", "var"}

// Path returns the path on this host of a file in the machine.
func (m *Machine) Path(path string) string { return filepath.Join(m.folder, path) }

// Write writes a file, given by its path in the machine.
func (m *Machine) Write(path, content string, mode fs.FileMode) {
	m.T.Helper()
	if err := os.MkdirAll(filepath.Dir(m.Path(path)), 0o755); err != nil {
		m.T.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(m.Path(path), []byte(content), mode), os.Chmod(m.Path(path), mode)); err != nil {
		m.T.Fatal(err)
	}
}

// Install copies a program from this host to path in the machine.
func (m *Machine) Install(program, path string) {
	m.T.Helper()
	content, err := os.ReadFile(program)
	if err != nil {
		m.T.Fatal(err)
	}
	m.Write(path, string(content), 0o755)
}

// makeCgroup creates a cgroup v2 below the cgroup of this process.
func makeCgroup() (string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[2] == "cgroup2" {
			for line := range strings.Lines(string(own)) {
				if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
					return os.MkdirTemp(filepath.Join(fields[1], path), "secgossip-systemd-")
				}
			}
		}
	}
	return "", errors.New("there is no cgroup hierarchy of version 2")
}

// removeCgroups removes a cgroup and its children. It retries while the kernel is still releasing their
// processes.
func removeCgroups(t testing.TB, top string) {
	deadline := time.Now().Add(lab.Patience)
	for {
		var groups []string
		err := filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return err
		})
		for i := len(groups) - 1; i >= 0 && err == nil; i-- {
			err = os.Remove(groups[i])
		}
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Error(err)
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Boot starts systemd and waits until it has started the enabled units.
func (m *Machine) Boot() {
	m.T.Helper()
	group, err := os.Open(m.cgroup)
	if err != nil {
		m.T.Fatal(err)
	}
	defer group.Close()
	m.stderr.Reset()
	m.systemd = &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{processName, m.folder, m.namespace.Name, m.sharedDir},
		Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, Stderr: &m.stderr,
		SysProcAttr: &syscall.SysProcAttr{
			Cloneflags:  unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
			UseCgroupFD: true, CgroupFD: int(group.Fd()), Pdeathsig: syscall.SIGKILL,
		},
	}
	if err := m.systemd.Start(); err != nil {
		missing.SkipPrivilegedf(m.T, "no namespaces for a systemd of its own: %v", err)
	}
	m.Await("systemd", func() (string, bool) {
		_, err := os.Stat(fmt.Sprintf("/proc/%d/root/run/systemd/private", m.systemd.Process.Pid))
		if lab.HasEnded(m.systemd.Process.Pid) {
			m.CutPower()
			missing.SkipPrivilegedf(m.T, "no systemd of its own here: %v", m.stderr.String())
		}
		return fmt.Sprint(err), err == nil
	})
	// Ignore the state "degraded", because some units fail inside namespaces.
	_, _ = m.Run("systemctl", "is-system-running", "--wait")
}

// Reboot shuts the machine down cleanly and boots it again.
func (m *Machine) Reboot() {
	m.T.Helper()
	const reboot = syscall.Signal(34 + 5) // SIGRTMIN+5 starts reboot.target
	if err := m.systemd.Process.Signal(reboot); err != nil {
		m.T.Fatal(err)
	}
	m.AwaitShutdown()
	m.Boot()
}

// AwaitShutdown waits until the machine has shut down. It stays off, also after a reboot.
func (m *Machine) AwaitShutdown() {
	m.T.Helper()
	process := m.systemd.Process
	limit := time.AfterFunc(bootTimeout, func() { _ = process.Kill() })
	_ = m.systemd.Wait() // after a reboot, the kernel reports that a signal ended process 1
	m.systemd = nil
	if !limit.Stop() {
		m.T.Fatalf("the machine was still running after %v, expected a shutdown", bootTimeout)
	}
}

// CutPower kills all processes of the machine without a shutdown.
func (m *Machine) CutPower() {
	if m.systemd != nil {
		_ = m.systemd.Process.Kill() // also kills all processes in its PID namespace
		_ = m.systemd.Wait()
		m.systemd = nil
	}
}

// EnterCommand returns the wrapper command that runs a program in the machine as root.
func (m *Machine) EnterCommand() []string {
	return []string{"/usr/bin/nsenter", "--target", strconv.Itoa(m.systemd.Process.Pid), "--all", "--", "env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root"}
}

// Run runs a command in the machine as root, and returns its combined output.
func (m *Machine) Run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*lab.Patience)
	defer cancel()
	in := append(m.EnterCommand(), args...)
	out, err := exec.CommandContext(ctx, in[0], in[1:]...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// MustRun is like Run, but fails the test if the command fails.
func (m *Machine) MustRun(args ...string) string {
	m.T.Helper()
	out, err := m.Run(args...)
	if err != nil {
		m.T.Fatalf("%s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

// Await polls look until it returns true. It fails the test after lab.Patience.
func (m *Machine) Await(what string, look func() (got string, ok bool)) {
	m.T.Helper()
	deadline := time.Now().Add(lab.Patience)
	for {
		got, ok := look()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			m.T.Fatalf("%s: got %q", what, got)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// execSystemd runs in the new namespaces. It builds the file system of the machine and executes systemd.
func execSystemd(folder, network, shared string) error {
	if err := enterNetwork(network); err != nil {
		return err
	}
	if err := unix.Unshare(unix.CLONE_NEWCGROUP); err != nil {
		return fmt.Errorf("cgroup namespace: %w", err)
	}
	root := filepath.Join(folder, "mounts")
	in := func(path string) string { return filepath.Join(root, path) }
	type mount struct {
		source, target, kind string
		flags                uintptr
		data                 string
	}
	const bind, readOnly = unix.MS_BIND | unix.MS_REC, unix.MS_REMOUNT | unix.MS_BIND | unix.MS_RDONLY
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("private mounts: %w", err)
	}
	programs, access := "/usr", uintptr(readOnly)
	if own := filepath.Join(folder, "usr"); isSystem(own) {
		programs, access = own, unix.MS_REMOUNT|unix.MS_BIND
	}
	mounts := []mount{
		{"tmpfs", "", "tmpfs", 0, "mode=755"},
		{programs, "usr", "", bind, ""},
		{"", "usr", "", access, ""},
		{shared, "mnt", "", unix.MS_BIND, ""}, // not recursive, because shared may contain this file system
	}
	for _, own := range folders {
		mounts = append(mounts, mount{filepath.Join(folder, own), own, "", unix.MS_BIND, ""})
	}
	mounts = append(mounts, []mount{
		{"tmpfs", "tmp", "tmpfs", 0, "mode=1777"},
		{"tmpfs", "run", "tmpfs", 0, "mode=755"},
		{"proc", "proc", "proc", 0, ""},
		// Mount /proc/sys read-only, so that systemd cannot change the kernel settings of the host.
		{in("proc/sys"), "proc/sys", "", bind, ""},
		{"", "proc/sys", "", readOnly, ""},
		{"sysfs", "sys", "sysfs", unix.MS_RDONLY, ""},
		{"cgroup2", "sys/fs/cgroup", "cgroup2", 0, ""},
		{"tmpfs", "dev", "tmpfs", 0, "mode=755"},
		{"devpts", "dev/pts", "devpts", 0, "newinstance,ptmxmode=0666,mode=620"},
		{"tmpfs", "dev/shm", "tmpfs", 0, "mode=1777"},
	}...)
	for _, m := range mounts {
		err := os.MkdirAll(in(m.target), 0o755)
		if err == nil || m.flags&unix.MS_REMOUNT != 0 {
			err = unix.Mount(m.source, in(m.target), m.kind, m.flags, m.data)
		}
		if err != nil {
			return fmt.Errorf("mounting /%s: %w", m.target, err)
		}
	}
	for name, device := range map[string]uint64{
		"null": unix.Mkdev(1, 3), "zero": unix.Mkdev(1, 5), "full": unix.Mkdev(1, 7),
		"random": unix.Mkdev(1, 8), "urandom": unix.Mkdev(1, 9), "tty": unix.Mkdev(5, 0),
	} {
		path := in("dev/" + name)
		if err := errors.Join(unix.Mknod(path, unix.S_IFCHR|0o666, int(device)), os.Chmod(path, 0o666)); err != nil {
			return fmt.Errorf("/dev/%s: %w", name, err)
		}
	}
	for name, target := range map[string]string{
		"bin": "usr/bin", "sbin": "usr/sbin", "lib": "usr/lib", "lib64": "usr/lib64",
		"dev/ptmx": "pts/ptmx", "dev/fd": "/proc/self/fd", "dev/stdin": "/proc/self/fd/0", "dev/stdout": "/proc/self/fd/1", "dev/stderr": "/proc/self/fd/2",
	} {
		if err := os.Symlink(target, in(name)); err != nil {
			return err
		}
	}
	if err := errors.Join(os.Mkdir(in("old"), 0o700), unix.PivotRoot(root, in("old")), os.Chdir("/"), unix.Unmount("/old", unix.MNT_DETACH), os.Remove("/old")); err != nil {
		return fmt.Errorf("changing the root: %w", err)
	}
	// Outside containers, systemd makes the mounts shared itself.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("shared mounts: %w", err)
	}
	if err := unix.Sethostname([]byte("machine")); err != nil {
		return err
	}
	return syscall.Exec(systemdPath, []string{systemdPath, "--system", "--log-target=journal"}, []string{"container=test", "PATH=/usr/sbin:/usr/bin"})
}

// isSystem reports whether the folder usr contains an installed system.
func isSystem(usr string) bool {
	_, err := os.Stat(filepath.Join(usr, "bin/sh"))
	return err == nil
}

// enterNetwork moves this thread into a network namespace of package lab.
func enterNetwork(name string) error {
	space, err := os.Open(filepath.Join("/run/netns", name))
	if err != nil {
		return fmt.Errorf("network namespace: %w", err)
	}
	defer space.Close()
	if err := unix.Setns(int(space.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("network namespace: %w", err)
	}
	return nil
}
