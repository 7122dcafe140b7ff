package sandbox

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/confine"
	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// Short names for the most used fixtures.
const patience = fixture.Patience

var (
	folder, writableFolder, giveToHandlerUser = fixture.Folder, fixture.WritableDir, fixture.ChownToHandlerUser
	script, install                           = fixture.Script, fixture.Install
	write, read                               = fixture.Write, fixture.Read
	fileExists, isEmpty                       = fixture.PathExists, fixture.CheckDirEmpty
	mkdir, symlink                            = fixture.Mkdir, fixture.Symlink
	needRoot, waitUntil                       = fixture.NeedRoot, fixture.WaitUntil
	countProcesses                            = fixture.CountRunning
)

func receive[T any](t testing.TB, from <-chan T) T {
	t.Helper()
	return fixture.Receive(t, from)
}

func needOrdinaryUser(t testing.TB) {
	t.Helper()
	if os.Geteuid() == 0 {
		t.Skip("needs an ordinary user: root runs handlers as another user")
	}
}

func needConfinement(t testing.TB) {
	t.Helper()
	if confine.LandlockABI() == 0 && hostIsolation() == noIsolation {
		missing.Skipf(t, "needs Landlock or namespaces: nothing here keeps handlers from files")
	}
}

func needNamespaces(t testing.TB) {
	t.Helper()
	if hostIsolation() == noIsolation {
		missing.Skipf(t, "needs namespaces, which this host or container refuses")
	}
}

// needNoOuterFilter skips a test in a container or service that filters system calls itself.
func needNoOuterFilter(t testing.TB) {
	t.Helper()
	if mode, _ := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0); mode > 0 {
		missing.Skipf(t, "needs a process without a seccomp filter")
	}
}

// These are the default limits in tests. They are small, so that tests can reach them.
const (
	usualMemory    = 256 << 20
	usualProcesses = 64
	usualOpenFiles = 256
	usualFileSize  = 16 << 20
	usualScratch   = 64 << 20
)

// withTestDefaults fills in the unset fields of config.
func withTestDefaults(config Config) Config {
	config.Program = cmp.Or(config.Program, "/bin/true")
	config.Name = config.Program
	config.Timeout = cmp.Or(config.Timeout, 30*time.Second)
	config.Memory = cmp.Or(config.Memory, usualMemory)
	config.Processes = cmp.Or(config.Processes, usualProcesses)
	config.OpenFiles = cmp.Or(config.OpenFiles, usualOpenFiles)
	config.FileSize = cmp.Or(config.FileSize, usualFileSize)
	config.ScratchSize = cmp.Or(config.ScratchSize, usualScratch)
	config.ScratchRoot = cmp.Or(config.ScratchRoot, os.TempDir())
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	return config
}

// hostIsolation returns the isolation that a self-test finds on this host.
var hostIsolation = sync.OnceValue(func() isolation {
	c, err := New(withTestDefaults(Config{}))
	if err == nil {
		_, err = c.SelfTest()
	}
	if err != nil {
		return noIsolation // let the test itself report the error
	}
	return c.isolation
})

// newConfinement returns a Confinement with the isolation of this host, without running its self-test.
func newConfinement(t testing.TB, config Config) *Confinement {
	t.Helper()
	needConfinement(t)
	if config.ScratchRoot == "" {
		config.ScratchRoot = folder(t)
	}
	c, err := New(withTestDefaults(config))
	if err != nil {
		t.Fatal(err)
	}
	c.isolation = min(c.isolation, hostIsolation())
	return c
}

// newTestRun returns a run with name in $NAME and text on standard input.
func newTestRun(name, text string) Run {
	return Run{Input: func(home, _ string) (env []string, stdin []byte, err error) {
		return []string{"HOME=" + home, "NAME=" + name, "PATH=" + Path, "TMPDIR=" + home}, []byte(text), nil
	}}
}

// runOnce creates a Confinement, runs its self-test and runs the program, as an agent does.
func runOnce(t testing.TB, config Config, run Run) Result {
	t.Helper()
	c := newConfinement(t, config)
	if _, err := c.SelfTest(); err != nil {
		t.Fatal(err)
	}
	return c.Run(t.Context(), run)
}

// uniqueName returns a name that no other test uses, so that countProcesses finds only this test's processes.
func uniqueName(t testing.TB) string { return fmt.Sprintf("%s-%d", t.Name(), os.Getpid()) }

func handlerAccount(t testing.TB) account {
	t.Helper()
	who, err := chooseAccount("", os.Geteuid(), os.Getegid(), nil)
	if err != nil {
		missing.Skipf(t, "there is no user to run handlers as: %v", err)
	}
	return who
}

// processesOf counts a user's processes, including zombies.
func processesOf(t testing.TB, uid int) (count int) {
	t.Helper()
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		var stat unix.Stat_t
		if unix.Stat(dir, &stat) == nil && int(stat.Uid) == uid {
			count++
		}
	}
	return count
}

// openTestProgram checks a program and keeps it open until the test ends.
func openTestProgram(t testing.TB, path string) *program {
	t.Helper()
	p, err := openProgram(path, os.Geteuid())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.close)
	return p
}

// leakPipe opens a pipe without close-on-exec, so that every child inherits it.
func leakPipe(t testing.TB) int {
	t.Helper()
	var fds [2]int
	if err := unix.Pipe(fds[:]); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fds[0]); unix.Close(fds[1]) })
	return fds[0]
}
