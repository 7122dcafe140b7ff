package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// preforkedShim starts a shim that waits for the next run.
func preforkedShim(t testing.TB, c *Confinement) *shim {
	t.Helper()
	c.Prefork()
	t.Cleanup(c.spareShim.endPreforking)
	s := c.waitingShim()
	if s == nil {
		t.Fatal("there is no pre-forked shim")
	}
	return s
}

// waitingShim returns the pre-forked shim without taking it, or nil.
func (c *Confinement) waitingShim() *shim {
	c.spareShim.mu.Lock()
	defer c.spareShim.mu.Unlock()
	return c.spareShim.shim
}

// waitUntilConfined waits until a pre-forked shim is confined. If this user may read the shim's current
// system call, it also waits until the shim waits for its job.
func waitUntilConfined(t testing.TB, s *shim) {
	t.Helper()
	waitUntil(t, "the pre-forked shim waits", func() bool {
		for _, pid := range append(children(t, s.pid), s.pid) {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			if err != nil || !strings.Contains(string(text), "\nSeccomp:\t2\n") {
				continue
			}
			threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", pid))
			for _, thread := range threads {
				call, err := os.ReadFile(thread)
				if err != nil || strings.HasPrefix(string(call), fmt.Sprintf("%d ", unix.SYS_RECVMSG)) {
					return true
				}
			}
		}
		return false
	})
}

// An event runs the program exactly once, however the pre-forked shim was damaged.
func TestUselessPreforkedShimCostsNoRun(t *testing.T) {
	fixture.SkipIfShort(t)
	for name, row := range map[string]struct {
		spoil func(*testing.T, *shim)
		taken bool // takeShim cannot detect the damage
	}{
		"dead": {func(t *testing.T, s *shim) {
			waitUntilConfined(t, s) // confinedMark is then still unread in the socket
			killGroup(s.pid)
			// The control socket closes when the shim's last process exits.
			conn, err := s.pipes.control.agentEnd.SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			waitUntil(t, "the control socket is closed", func() (closed bool) {
				err := conn.Control(func(control uintptr) {
					n, _ := unix.Poll([]unix.PollFd{{Fd: int32(control)}}, 0)
					closed = n == 1
				})
				return err == nil && closed
			})
		}, false},
		"stopped": {func(t *testing.T, s *shim) {
			waitUntilConfined(t, s)
			if err := unix.Kill(-s.pid, unix.SIGSTOP); err != nil {
				t.Error(err)
			}
		}, true},
		"whose control socket is closed": {func(t *testing.T, s *shim) {
			waitUntilConfined(t, s)
			_ = s.pipes.control.agentEnd.Close()
		}, false},
		"without its scratch": {func(t *testing.T, s *shim) {
			if err := os.Remove(s.dir.work); err != nil && err.(*os.PathError).Err != unix.EBUSY {
				t.Error(err)
			}
			if err := os.Rename(s.dir.top, s.dir.top+"-gone"); err != nil {
				t.Error(err)
			}
		}, false},
		"with something in its script's place": {func(t *testing.T, s *shim) {
			write(t, filepath.Join(s.dir.program, "handler.sh"), "echo planted", 0o755)
		}, true},
		"with something in its scratch": {func(t *testing.T, s *shim) { write(t, s.dir.work+"/planted", "", 0o644) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := writableFolder(t)
			program := script(t, "echo ran >> "+dir+"/runs")
			c := newConfinement(t, Config{Program: program, Writable: []string{dir}})
			s := preforkedShim(t, c)
			pid := s.pid
			row.spoil(t, s)
			if !row.taken {
				if c.spareShim.takeShim(openTestProgram(t, program)) != nil {
					t.Fatal("the pre-forked shim was taken")
				}
			}
			if r := c.Run(t.Context(), newTestRun("x", "")); !r.Done() || r.Preforked {
				t.Errorf("exit %d, %v, by the pre-forked shim %t, want a run of a shim of its own", r.ExitCode, r.Err, r.Preforked)
			}
			if got := read(t, dir+"/runs"); got != "ran\n" {
				t.Errorf("the program has written %q, want one run", got)
			}
			waitUntilGone(t, "the pre-forked shim", pid)
		})
	}
}

// A discarded pre-forked shim must end while the run is still active.
func TestUselessPreforkedShimEndsAtOnce(t *testing.T) {
	dir := writableFolder(t)
	program := script(t, "until [ -e "+dir+"/go ]; do sleep 0.01; done")
	c := newConfinement(t, Config{Program: program, Writable: []string{dir}})
	s := preforkedShim(t, c)
	pid := s.pid
	write(t, s.dir.work+"/planted", "", 0o644)
	over := make(chan Result, 1)
	go func() { over <- c.Run(t.Context(), newTestRun("x", "")) }()
	waitUntilGone(t, "the pre-forked shim", pid)
	select {
	case result := <-over:
		t.Errorf("the run was over before: %v", result.Err)
	default:
	}
	write(t, dir+"/go", "", 0o644)
	if got := receive(t, over); !got.Done() {
		t.Error(got.ExitCode, got.Err)
	}
}

// A handler's path may be on a network file system whose server is gone, so that every access blocks. That
// must not delay a run or the end of the handler.
func TestHangingFileSystemDoesNotBlockRuns(t *testing.T) {
	fixture.SkipIfShort(t)
	program := script(t, "exit 0")
	c := newConfinement(t, Config{Program: program})
	s := preforkedShim(t, c)
	pid := s.pid
	c.viewSlot <- struct{}{} // simulate a newView goroutine that hangs
	over := make(chan Result, 1)
	go func() { over <- c.Run(t.Context(), newTestRun("x", "")) }()
	if got := receive(t, over); !got.Done() || got.Preforked {
		t.Errorf("exit %d, %v, by the pre-forked shim %t, want a run of a shim of its own", got.ExitCode, got.Err, got.Preforked)
	}
	waitUntilGone(t, "the pre-forked shim", pid)
	c.Prefork()
	if c.waitingShim() != nil {
		t.Error("a shim was started without a snapshot of the host")
	}
	<-c.viewSlot
	if c.Prefork(); c.waitingShim() == nil {
		t.Error("there is no pre-forked shim when all can be looked at again")
	}
}

// Changes to the host after the pre-fork must take effect as they would with a new shim.
func TestPreforkedShimFromBeforeAChangeIsNotUsed(t *testing.T) {
	fixture.SkipIfShort(t)
	dir, private := writableFolder(t), filepath.Join(folder(t), "keys")
	if err := os.Mkdir(private, 0o700); err != nil {
		t.Fatal(err)
	}
	file := write(t, filepath.Join(dir, "file"), "", 0o600)
	giveToHandlerUser(t, file)
	neighbour := filepath.Join(filepath.Dir(private), "neighbour")
	mounted := filepath.Join(folder(t), "mounted")
	if err := os.Mkdir(mounted, 0o755); err != nil {
		t.Fatal(err)
	}
	shell := install(t, "/bin/sh")
	for name, row := range map[string]struct {
		change func() error
		root   bool
		want   string
	}{
		"nothing":             {func() error { return nil }, false, "before"},
		"a mode, to itself":   {func() error { return os.Chmod(filepath.Dir(private), 0o755) }, false, "before"},
		"the interpreter":     {func() error { return exchange(shell, read(t, shell)) }, false, "after"},
		"a writable file":     {func() error { return exchange(file, "") }, false, "written"},
		"beside what is kept": {func() error { return os.WriteFile(neighbour, []byte("read"), 0o644) }, false, "read"},
		"the mounts":          {func() error { return unix.Mount("test", mounted, "tmpfs", 0, "size=64k") }, true, "mounted"},
	} {
		t.Run(name, func(t *testing.T) {
			if row.root {
				needRoot(t)
				t.Cleanup(func() { _ = unix.Unmount(mounted, unix.MNT_DETACH) })
			}
			program := script(t, "#!"+shell+"\necho "+row.want)
			switch row.want {
			case "written":
				program = script(t, "echo x > "+file+" && echo written")
			case "read":
				program = script(t, "cat "+neighbour)
			case "mounted":
				program = script(t, "stat -f -c %T "+mounted+" | grep -q tmpfs && echo mounted")
			}
			c := newConfinement(t, Config{Program: program, Writable: []string{file}, Private: []string{private}})
			var got Result
			var pid int
			for range 10 {
				mounts := read(t, "/proc/self/mountinfo")
				pid = preforkedShim(t, c).pid
				if err := row.change(); err != nil {
					t.Fatal(err)
				}
				got = c.Run(t.Context(), newTestRun("x", ""))
				if got.Preforked || row.want != "before" || mounts == read(t, "/proc/self/mountinfo") {
					break
				}
				// A concurrent test has changed the mounts, so try again.
			}
			if text := strings.TrimSpace(got.Stdout.String()); text != row.want || got.Preforked != (row.want == "before") {
				t.Errorf("by the pre-forked shim %t: %q, %v, %s, want %q", got.Preforked, text, got.Err, got.Stderr, row.want)
			}
			waitUntilGone(t, "the pre-forked shim", pid)
		})
	}
}

// exchange replaces a file by renaming a new file over it, as a deployment does.
func exchange(path, text string) error {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", []byte(text), os.FileMode(stat.Mode).Perm()); err != nil {
		return err
	}
	if err := os.Chown(path+".new", int(stat.Uid), int(stat.Gid)); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// An outdated pre-forked shim is replaced even if there is no event.
func TestStalePreforkedShimIsReplaced(t *testing.T) {
	program := install(t, "/bin/true")
	c := newConfinement(t, Config{Program: program})
	s := preforkedShim(t, c)
	pid := s.pid
	if c.refreshSpareShim(); c.waitingShim() != s {
		t.Error("an up-to-date shim was replaced")
	}
	if err := exchange(program, read(t, program)); err != nil {
		t.Fatal(err)
	}
	c.refreshSpareShim()
	if now := c.waitingShim(); now == nil || now.pid == pid {
		t.Error("one for a program that is gone by now was kept")
	}
	waitUntilGone(t, "the first", pid)
}

// Threat L08: a pre-forked shim ends when its agent is gone, and runs nothing.
func TestPreforkedShimDoesNothingWithoutItsAgent(t *testing.T) {
	dir := writableFolder(t)
	program := script(t, "touch "+dir+"/ran")
	c := newConfinement(t, Config{Program: program, Writable: []string{dir}})
	s := preforkedShim(t, c)
	waitUntilConfined(t, s)
	if err := s.pipes.control.agentEnd.Close(); err != nil {
		t.Fatal(err)
	}
	if err := waitUntilExited(s.pid); err != nil {
		t.Error(err)
	}
	isEmpty(t, dir)
}

// Threat L08: a waiting pre-forked shim is confined like a program, and other processes of its user cannot
// inspect it.
func TestPreforkedShimHasNothingBeforeItsJob(t *testing.T) {
	needRoot(t)
	c := newConfinement(t, Config{Program: script(t, "exit 0")})
	s := preforkedShim(t, c)
	waitUntilConfined(t, s)
	proc := fmt.Sprintf("/proc/%d/", s.pid)
	none := "\t0000000000000000\n"
	// Only the thread that will execute the program has an empty bounding set, see dropCapabilities.
	status := read(t, proc+"status")
	threads, err := filepath.Glob(proc + "task/*/status")
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		if text := read(t, thread); strings.Contains(text, "\nCapBnd:"+none) {
			status = text
		}
	}
	for _, want := range []string{"NoNewPrivs:\t1\n", "CapInh:" + none, "CapPrm:" + none, "CapEff:" + none, "CapBnd:" + none, "CapAmb:" + none,
		fmt.Sprintf("Uid:\t%d\t%[1]d\t%[1]d\t%[1]d\n", c.account.uid), "Groups:\t \n"} {
		if !strings.Contains(status, "\n"+want) {
			t.Errorf("%q is not in its status:\n%s", want, status)
		}
	}
	if got, want := strings.TrimSuffix(read(t, proc+"environ"), "\x00"), strings.Join(shimEnvironment, "\x00"); got != want {
		t.Errorf("its environment is %q, want %q", got, want)
	}
	fds, err := filepath.Glob(proc + "fd/*")
	if err != nil {
		t.Fatal(err)
	}
	sockets := 0
	for _, fd := range fds {
		target, err := os.Readlink(fd)
		switch {
		case err != nil:
			t.Error(err)
		case strings.HasPrefix(target, "socket:"):
			sockets++
		case !strings.HasPrefix(target, "pipe:") && !strings.HasPrefix(target, "anon_inode:[event") && !strings.HasPrefix(target, "/sys/fs/cgroup/"):
			t.Errorf("it holds %q", target)
		}
	}
	if sockets != 1 {
		t.Errorf("it holds %d sockets, want the control socket", sockets)
	}
	for name, agents := range s.spec.Namespaces {
		if own, err := os.Readlink(proc + "ns/" + name); err != nil || own == agents {
			t.Errorf("its %s namespace is the agent's (%v)", name, err)
		}
	}
	// Root owns these files only if the process is not dumpable.
	var stat unix.Stat_t
	if err := unix.Stat(proc+"environ", &stat); err != nil || stat.Uid != 0 {
		t.Errorf("its files in /proc are uid %d's (%v), want root's", stat.Uid, err)
	}
}
