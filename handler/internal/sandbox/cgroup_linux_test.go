package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/procfs"
	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestOwnCgroupIsFoundUnderAnyMount(t *testing.T) {
	const unified = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw\n"
	const hybrid = "31 24 0:27 / /sys/fs/cgroup/pids rw - cgroup cgroup rw,pids\n32 24 0:28 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
	for _, row := range []struct{ own, mounts, want string }{
		{"0::/system.slice/secgossip.service\n", unified, "/sys/fs/cgroup/system.slice/secgossip.service"},
		{"8:pids:/\n0::/x\n", hybrid, "/sys/fs/cgroup/unified/x"},
		{"0::/x/agent\n", unified, "/sys/fs/cgroup/x"},
		{"8:pids:/\n", hybrid, ""},
		{"0::/x\n", "31 24 0:27 / /sys/fs/cgroup/pids rw - cgroup cgroup rw,pids\n", ""},
		{"0::/x\n", "30 24 0:26 /part /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n", ""},
	} {
		if got, err := ownCgroup(row.own, procfs.ParseMounts(row.mounts)); got != row.want || (err == nil) != (row.want != "") {
			t.Errorf("%q in %q: got %q, %v, want %q", row.own, row.mounts, got, err, row.want)
		}
	}
}

// A cgroup gets its limits before any process joins it. Its processes are killed before it is removed.
func TestCgroupHasItsLimitsFirstAndIsKilledLast(t *testing.T) {
	var written []string
	c := cgroups{t.TempDir(), func(group, file, value string) error {
		if _, err := os.Stat(group); err != nil {
			t.Error(err)
		}
		written = append(written, file+"="+value)
		if file == "memory.swap.max" {
			return os.ErrNotExist // simulate a kernel without swap accounting
		}
		return nil
	}, controllers{hasPids: true, hasMemory: true}}
	g, err := c.createRunGroup(permissions{Processes: 64, Memory: 1 << 20, Scratch: 1 << 10})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.killAndRemove(); err != nil {
		t.Error(err)
	}
	want := []string{"pids.max=80", fmt.Sprintf("memory.max=%d", 4<<20+1<<10), "memory.swap.max=0", "cgroup.kill=1"}
	if diff := cmp.Diff(want, written); diff != "" {
		t.Errorf("written (-want +got):\n%s", diff)
	}
	isEmpty(t, c.root)
}

func TestRunWithoutItsCgroupIsRefused(t *testing.T) {
	dir := writableFolder(t)
	c := newConfinement(t, Config{Program: script(t, "touch "+dir+"/ran"), WritablePaths: []string{dir}})
	broken := cgroups{t.TempDir(), func(string, string, string) error { return errors.New("no such file") }, controllers{hasPids: true}}
	c.newGroup = broken.createRunGroup
	if r := c.Run(t.Context(), newTestRun("x", "")); r.Err == nil || r.HasStarted {
		t.Errorf("started %t, %v, want a refusal", r.HasStarted, r.Err)
	}
	isEmpty(t, dir)
	isEmpty(t, broken.root)
}

// Threat L08: the cgroup alone ends a run that has killed its shim. The test uses a real cgroup without controllers.
func TestCgroupAloneEndsEverything(t *testing.T) {
	needRoot(t)
	mounts, err := procfs.ReadMounts("/proc/self")
	if err != nil {
		t.Fatal(err)
	}
	root, err := ownCgroup("0::/", mounts)
	if err != nil {
		missing.SkipPrivilegedf(t, "%v", err)
	}
	path := filepath.Join(root, fmt.Sprintf("secgossip-test-%d", os.Getpid()))
	if err := os.Mkdir(path, 0o755); err != nil {
		missing.SkipPrivilegedf(t, "groups cannot be made: %v", err)
	}
	t.Cleanup(func() { _ = os.Remove(path) }) // fails only after a failed test
	before514 := func(group, file, value string) error {
		if file == "cgroup.kill" {
			return os.ErrNotExist
		}
		return writeCgroup(group, file, value)
	}
	for kernel, write := range map[string]func(group, file, value string) error{"this kernel": writeCgroup, "Linux 5.10": before514} {
		var log bytes.Buffer
		c := newConfinement(t, Config{
			Program: script(t, "setsid sh -c 'touch here; exec sleep 600' >/dev/null 2>&1 &\n"+
				"until [ -e here ]; do :; done\nkill -KILL $PPID"),
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		c.isolation = noIsolation
		c.newGroup = (&cgroups{root: path, write: write}).createRunGroup
		if r := c.Run(t.Context(), newTestRun(uniqueName(t), "")); r.Signal != unix.SIGKILL {
			t.Errorf("%s: exit %d, %v, %s, expected a killed shim", kernel, r.ExitCode, r.Err, r.Stderr)
		}
		waitUntil(t, "nothing is left", func() bool { return countProcesses(t, uniqueName(t)) == 0 })
		waitUntil(t, "the group is gone", func() bool {
			groups, _ := filepath.Glob(path + "/run-*") // the pattern is valid
			return c.dyingGroups.removeEmptyGroups() == nil && len(groups) == 0
		})
		if strings.Contains(log.String(), "cgroup") {
			t.Errorf("%s: the log says that the group is still there:\n%s", kernel, log.String())
		}
	}
}

// A killed process that waits for a disk exits only when the disk answers.
func TestCgroupOfAProcessThatDiesLateIsRemoved(t *testing.T) {
	root := t.TempDir()
	groups := cgroups{root, func(string, string, string) error { return nil }, controllers{}}
	var log bytes.Buffer
	c := newConfinement(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	end := func() (process string) {
		group, err := groups.createRunGroup(permissions{})
		if err != nil {
			t.Fatal(err)
		}
		process = write(t, filepath.Join(group.path, "process"), "", 0o600) // keeps the folder from being removed
		(&shim{c: c, group: group}).removeCgroup()
		return process
	}
	first := end()
	if err := os.Remove(first); err != nil {
		t.Fatal(err)
	}
	second := end()
	if fileExists(filepath.Dir(first)) || !fileExists(second) {
		t.Error("the next run does not remove the group of the first, or removes its own too early")
	}
	over, stop := context.WithCancel(t.Context())
	stop()
	c.Watch(over)
	if !strings.Contains(log.String(), "cannot remove the cgroup") {
		t.Errorf("the remaining cgroup is not logged: %q", log.String())
	}
	if err := os.Remove(second); err != nil {
		t.Fatal(err)
	}
	c.Watch(over)
	isEmpty(t, root)
}

// A run leaves memory for the rest of the host, unless one process may have all of it.
func TestRunMayNotTakeAllMemoryOfTheHost(t *testing.T) {
	const gib = 1 << 30
	for _, row := range []struct{ process, host, want uint64 }{
		{gib / 4, 16 * gib, gib + gib/16},
		{4 * gib, 16 * gib, 12 * gib},
		{14 * gib, 16 * gib, 14 * gib},
		{gib, 0, 4*gib + gib/16},
	} {
		if got := memoryLimitOfRun(permissions{Memory: row.process, Scratch: gib / 16}, row.host); got != row.want {
			t.Errorf("%d for a process on a host with %d: got %d, want %d", row.process, row.host, got, row.want)
		}
	}
}

func TestCgroupReportsReachedLimits(t *testing.T) {
	g := cgroup{path: t.TempDir()}
	for _, row := range []struct {
		memory, processes string
		want              ReachedLimits
	}{
		{"low 0\nmax 7\noom 1\noom_kill 1\n", "max 0\n", ReachedLimits{Memory: true}},
		{"low 0\nmax 7\noom 0\noom_kill 0\n", "max 12\n", ReachedLimits{Processes: true}},
		{"", "", ReachedLimits{}},
	} {
		write(t, filepath.Join(g.path, "memory.events"), row.memory, 0o600)
		write(t, filepath.Join(g.path, "pids.events"), row.processes, 0o600)
		if got := g.reachedLimits(); got != row.want {
			t.Errorf("%q, %q: got %+v, want %+v", row.memory, row.processes, got, row.want)
		}
	}
}
