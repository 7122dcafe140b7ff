package network

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/link"
)

// probeName is what a process of these tests is called that settles and then tries
// things.
const probeName = "secgossip-probe"

// probeResults is what became of them: an error's text, empty if there was none.
type probeResults map[string]string

// probeConfig is what such a process is told, as its only argument.
type probeConfig struct {
	Order   link.StartConfig
	ABI     int    // of the Landlock that it believes in
	Foreign string // a file that everybody may read and write, and is none of an agent's
}

// probe is such a process.
func probe() {
	if os.Args[0] != probeName {
		return
	}
	runtime.LockOSThread()
	var trial probeConfig
	if err := json.Unmarshal([]byte(os.Args[1]), &trial); err != nil {
		panic(err)
	}
	_, dir := foldersOf(&trial.Order)
	at := string(dir)
	out := make(probeResults)
	note := func(what string, err error) {
		out[what] = ""
		if err != nil {
			out[what] = err.Error()
		}
	}
	read := func(name string) {
		_, err := os.ReadFile(filepath.Join(at, name))
		note("read "+name, err)
	}
	layers, err := newConfineFuncForABI(&trial.Order, trial.ABI)("")
	note("settle", err)
	for _, layer := range layers {
		if layer.Name != "user" && layer.Name != "bounding set" && !layer.Enforced {
			note("layer "+layer.Name, errors.New(layer.Detail))
		}
	}
	for _, name := range privateFiles {
		read(name)
	}
	read("node/keyring.age")
	note("write state/new", os.WriteFile(filepath.Join(at, "state", "new"), nil, 0o600))
	read("state/new")
	note("write node/new", os.WriteFile(filepath.Join(at, "node", "new"), nil, 0o600))
	note("write runner/new", os.WriteFile(filepath.Join(at, "runner", "new"), nil, 0o600))
	note("write ca/new", os.WriteFile(filepath.Join(at, "ca", "new"), nil, 0o600))
	_, err = os.ReadFile("/etc/passwd")
	note("read /etc/passwd", err)
	for way, path := range map[string]string{"": trial.Foreign, " by the home": filepath.Join(at, "../../../../../..", trial.Foreign)} {
		_, err = os.ReadFile(path)
		note("read a foreign file"+way, err)
		note("write a foreign file"+way, os.WriteFile(path, nil, 0))
		note("truncate a foreign file"+way, os.Truncate(path, 0))
		for mode, flags := range map[string]int{"for reading": unix.O_RDONLY, "for nothing": unix.O_ACCMODE} {
			fd, err := unix.Open(path, flags|unix.O_TRUNC|unix.O_CLOEXEC, 0)
			unix.Close(fd) // -1 if it was refused
			note("empty a foreign file by opening it "+mode+way, err)
		}
	}
	note("find its program in memory", findProgramInMemory())
	note("run", exec.Command("/bin/true").Run())
	note("unshare", unix.Unshare(unix.CLONE_NEWUSER))
	note("trace", filterError(unix.SYS_PTRACE, unix.PTRACE_PEEKDATA))
	note("io_uring", filterError(unix.SYS_IO_URING_SETUP))
	note("clone into a namespace", filterError(unix.SYS_CLONE, unix.CLONE_NEWUSER|unix.CLONE_FS))
	note("clone3", filterError(unix.SYS_CLONE3))
	note("openat2", filterError(unix.SYS_OPENAT2))
	note("start threads", startThreads())
	text, err := json.Marshal(out)
	if err != nil {
		text = []byte(err.Error())
	}
	fmt.Println(string(text))
	os.Exit(0)
}

// findProgramInMemory finds what package agent needs to return memory.
func findProgramInMemory() error {
	program, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return err
	}
	parts, err := os.ReadFile("/proc/self/smaps")
	if err == nil && !strings.Contains(string(parts), " "+program+"\n") {
		err = fmt.Errorf("%s is not in its memory", program)
	}
	return err
}

// startThreads has more threads at the same time than there were before.
func startThreads() error {
	const count = 20
	begun, end := make(chan int), make(chan struct{})
	defer close(end)
	for range count {
		go func() {
			runtime.LockOSThread()
			begun <- unix.Gettid()
			<-end
		}()
	}
	threads := make(map[int]bool)
	for range count {
		threads[<-begun] = true
	}
	if len(threads) != count {
		return fmt.Errorf("got %d threads, want %d", len(threads), count)
	}
	return nil
}

// filterError makes a call that makes no sense. Unless the filter refuses it the kernel looks
// at it and finds another fault.
func filterError(call uintptr, first ...uintptr) error {
	arguments := append(first, 0, 0, 0)
	switch _, _, errno := unix.Syscall(call, arguments[0], arguments[1], arguments[2]); errno {
	case unix.EPERM, unix.ENOSYS:
		return errno
	}
	return nil
}

// privateFiles are files of a keeper's home that a network process has no business with
// once it has settled.
var privateFiles = []string{
	"ca/root.key.age", "client/client.key", "client/token",
	"runner/runs.journal", "node/issuer.key.age", "node/unlock.key", "node/signing.key.age", "node/agreement.key.age",
}

// Threat L12: what is not needed while an agent runs is out of reach, by whatever the
// kernel has.
func TestConfinedProcessCanAccessOnlyRequiredFiles(t *testing.T) {
	const ordinary = 61000
	root := os.Geteuid() == 0
	for name, test := range map[string]struct {
		abi    int
		mounts bool // instead of Landlock
	}{
		"this kernel":    {abi: landlockABI()},
		"Landlock ABI 1": {abi: min(1, landlockABI())},
		"Landlock ABI 2": {abi: min(2, landlockABI())},
		"no Landlock":    {mounts: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.mounts && !root {
				t.Skip("only root has mounts of its own")
			}
			if !test.mounts && test.abi == 0 {
				t.Skip("this kernel has no Landlock")
			}
			folder, err := os.MkdirTemp("/tmp", "secgossip-test-")
			check(t, err)
			defer os.RemoveAll(folder)
			at := filepath.Join(folder, "home")
			check(t, os.Rename(string(newHome(t)), at))
			foreign := filepath.Join(folder, "foreign")
			check(t, errors.Join(os.WriteFile(foreign, []byte("text"), 0o666), os.Chmod(foreign, 0o666), os.Chmod(folder, 0o755)))
			check(t, os.WriteFile(filepath.Join(at, "runner", "runs.journal"), nil, 0o600))
			for _, name := range privateFiles { // as they are, they can be read
				if _, err := os.ReadFile(filepath.Join(at, name)); err != nil {
					t.Fatal(err)
				}
			}
			trial := probeConfig{Order: link.StartConfig{Home: at, StateDir: at}, ABI: test.abi, Foreign: foreign}
			cmd := exec.Command("/proc/self/exe")
			switch {
			case test.mounts:
				trial.Order.SwitchUser, trial.Order.UID, trial.Order.GID, trial.Order.OwnMounts = true, ordinary, ordinary, true
				home, err := os.Open(at)
				check(t, err)
				defer home.Close()
				cmd.ExtraFiles = []*os.File{home, HomeFD - 3: home, DirFD - 3: home}
				cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
			case root:
				// As a user whose files all of them are: their modes are not what is tested.
				check(t, filepath.WalkDir(at, func(path string, _ fs.DirEntry, err error) error {
					return errors.Join(err, os.Lchown(path, ordinary, ordinary))
				}))
				cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ordinary, Gid: ordinary}}
				// Under a strict umask go test makes a binary that only we may run.
				check(t, os.Chmod(os.Args[0], 0o755))
			}
			text, err := json.Marshal(trial)
			check(t, err)
			cmd.Args = []string{probeName, string(text)}
			cmd.Dir = "/"
			cmd.Stderr = os.Stderr
			said, err := cmd.Output()
			check(t, err)
			var got probeResults
			if err := json.Unmarshal(said, &got); err != nil {
				t.Fatalf("%v: %s", err, said)
			}
			may := []string{
				"settle", "read node/keyring.age", "write state/new", "read state/new", "write node/new", "read /etc/passwd", "start threads",
				"find its program in memory",
			}
			for what, problem := range got {
				if allowed := slices.Contains(may, what); allowed != (problem == "") {
					t.Errorf("%s: got %q, want it to succeed: %t", what, problem, allowed)
				}
			}
			if len(got) != len(may)+len(privateFiles)+19 {
				t.Errorf("%d things were tried: %v", len(got), got)
			}
			if left, err := os.ReadFile(foreign); string(left) != "text" {
				t.Errorf("the foreign file holds %q (%v)", left, err)
			}
		})
	}
}

// What does not hold is noticed: this process has settled nothing.
func TestMissingConfinementIsDetected(t *testing.T) {
	if err := verifyConfinement(&link.StartConfig{}, true); err == nil {
		t.Error("no filter is missed")
	}
	if err := verifyConfinement(&link.StartConfig{SwitchUser: true, UID: 61184, GID: 61184}, false); err == nil {
		t.Error("another user is not missed")
	}
}
