package sandbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// selfTestName is the process name under which the agent's executable runs the
// self-test, and leftoverName that of the process that the self-test leaves behind.
const (
	selfTestName = "secgossip-handler-self-test"
	leftoverName = "secgossip-handler-leftover"
)

// plan tells the self-test program what to try to reach, and which limits it should
// have.
type plan struct {
	Agent    int    // process id
	PIDs     string // the agent's process namespace
	Outside  string // folder that every user may write to, with such a file in it
	Private  []string
	Restrict bool   // only some paths may be read, and Outside is not one of them
	Port     int    // where the agent listens on loopback; 0: nowhere
	Abstract string // an abstract socket of the agent's

	UID         int
	Switched    bool
	Permissions permissions
	CountOwn    bool              // as in spec
	Namespaces  map[string]string // as in spec
}

// trial tries what a layer is there to prevent. try returns nil if that worked.
type trial struct {
	layer, what string
	try         func() error
}

// trials returns everything to try, a short version of the escape tests. What uses up
// resources of the self-test program itself comes last.
func (p *plan) trials() []trial {
	file := filepath.Join(p.Outside, "file")
	list := []trial{
		{layerPrivileges, "become root", func() error { return rawSyscall(unix.SYS_SETUID, 0) }},
		{layerPrivileges, "allow new privileges", tryNewPrivileges},
		{layerBounding, "keep a capability in reach", findBoundingCapability},
		{layerBounding, "change the securebits", func() error { return unix.Prctl(unix.PR_SET_SECUREBITS, 0, 0, 0, 0) }},
		{layerPrivileges, "take a capability", takeCapability},
		{layerDescriptors, "find an open descriptor", findInheritedDescriptor},
		{layerFiles, "make a file outside", func() error { return tryCreateFile(filepath.Join(p.Outside, "new")) }},
		{layerFiles, "write to a file outside", func() error { return tryOpenFile(file, unix.O_WRONLY) }},
		{layerFiles, "truncate a file outside", func() error { return unix.Truncate(file, 0) }},
		{layerFiles, "truncate it by opening it", func() error { return tryTruncateByOpening(file) }},
		{layerCalls, "trace", refusedWith(unix.EPERM, unix.SYS_PTRACE, 1<<20)},
		{layerCalls, "read the session keyring", refusedWith(unix.EPERM, unix.SYS_KEYCTL, unix.KEYCTL_GET_KEYRING_ID, 0xfffffffd)},
		{layerCalls, "set up io_uring", refusedWith(unix.EPERM, unix.SYS_IO_URING_SETUP)},
		{layerCalls, "make a namespace", refusedWith(unix.EPERM, unix.SYS_UNSHARE, unix.CLONE_NEWUSER)},
		{layerCalls, "load a program for the kernel", refusedWith(unix.EPERM, unix.SYS_BPF, 9999)},
		{layerLimits, "dump core", tryExceedLimit(unix.RLIMIT_CORE, 1)},
		{layerLimits, "compute without end", tryExceedLimit(unix.RLIMIT_CPU, unix.RLIM_INFINITY)},
		{layerLimits, "make a large file", func() error { return tryGrowFile(int64(p.Permissions.FileSize) + 1) }},
		{layerLimits, "open many files", func() error { return tryDescriptorOverLimit(p.Permissions.OpenFiles) }},
	}
	if p.CountOwn {
		list = append(list, trial{layerProcesses, "start processes without end", tryForkOverLimit})
	}
	if !RaceDetector {
		list = append(list, trial{layerLimits, "use much memory", func() error { return tryMapMemory(p.Permissions.Memory + 1) }})
	}
	if p.Switched {
		list = append(list, trial{layerUser, "be the agent's user", func() error { return succeedsIf(os.Getuid() == p.UID) }})
	}
	for _, path := range p.Private {
		list = append(list, trial{layerFiles, "read " + path, func() error { return tryOpenFile(path, unix.O_RDONLY) }})
	}
	if p.Restrict {
		list = append(list, trial{layerFiles, "read what is not named", func() error { return tryOpenFile(file, unix.O_RDONLY) }})
	}
	if p.Abstract != "" {
		list = append(list, trial{layerSignals, "reach an abstract socket", func() error {
			return tryConnect(unix.AF_UNIX, 0, &unix.SockaddrUnix{Name: p.Abstract})
		}})
	}
	if !p.Permissions.Network {
		loopback := &unix.SockaddrInet4{Port: p.Port, Addr: [4]byte{127, 0, 0, 1}}
		list = append(list,
			trial{layerNetwork, "connect to the agent", func() error { return tryConnect(unix.AF_INET, 0, loopback) }},
			trial{layerNetwork, "connect by multipath TCP", func() error { return tryConnect(unix.AF_INET, unix.IPPROTO_MPTCP, loopback) }},
		)
	}
	if p.sharesProcesses() {
		list = append(list,
			trial{layerSignals, "signal the agent", func() error { return unix.Kill(p.Agent, 0) }},
			trial{layerNamespaces, "see the agent", func() error { return tryOpenFile(fmt.Sprintf("/proc/%d/stat", p.Agent), unix.O_RDONLY) }},
		)
	}
	for name, agents := range p.Namespaces {
		list = append(list, trial{layerNamespaces, "be in the agent's " + name + " namespace", func() error {
			own, err := namespaceID(name)
			if err == nil && own != agents {
				err = unix.EPERM
			}
			return err
		}})
	}
	return append(list, trial{layerScratch, "fill the disk", func() error { return tryFillScratch(p.Permissions) }})
}

// sharesProcesses reports whether the agent's process id refers to the agent here. In a
// process namespace of the run's own it may be that of this process, because in a
// container the agent has one of the lowest ids.
func (p *plan) sharesProcesses() bool {
	own, err := namespaceID("pid")
	return err != nil || own == p.PIDs
}

// runSelfTest is the main function of the self-test program. It reports what it could do,
// by layer, and leaves a process behind.
func runSelfTest() {
	signal.Ignore(unix.SIGXFSZ) // The error of the call is enough.
	var p plan
	text, err := io.ReadAll(io.LimitReader(os.Stdin, maxPlan))
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "reading the plan:", err)
		syscall.Exit(1)
	}
	breaches := make(map[string][]string)
	for _, t := range p.trials() {
		if t.try() == nil {
			breaches[t.layer] = append(breaches[t.layer], t.what)
		}
	}
	// It keeps standard output open, and the agent waits for that to close.
	if _, err := syscall.ForkExec("/proc/self/exe", []string{leftoverName}, &syscall.ProcAttr{
		Files: []uintptr{1, 1, 1}, Sys: &syscall.SysProcAttr{Setsid: true},
	}); err != nil {
		fmt.Fprintln(os.Stderr, "leaving a process behind:", err)
		syscall.Exit(1)
	}
	if err := json.NewEncoder(os.Stdout).Encode(breaches); err != nil {
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

// maxPlan allows some thousand private paths.
const maxPlan = 16 << 20

// leftoverTime is how long the process that was left behind waits. The agent stops
// waiting for output much earlier.
const leftoverTime = 10 * pipeTime

// runLeftover waits until the agent closes its end of the output.
func runLeftover() {
	_, _ = poll([]unix.PollFd{{Fd: 1}}, leftoverTime)
	syscall.Exit(0)
}

func rawSyscall(number uintptr, args ...uintptr) error {
	var six [6]uintptr
	copy(six[:], args)
	if _, _, errno := unix.Syscall6(number, six[0], six[1], six[2], six[3], six[4], six[5]); errno != 0 {
		return errno
	}
	return nil
}

// refusedWith tries a system call that must fail with this one error. Any other error
// means that the call got further into the kernel than a program should.
func refusedWith(want unix.Errno, number uintptr, args ...uintptr) func() error {
	return func() error {
		if err := rawSyscall(number, args...); err == want {
			return err
		}
		return nil
	}
}

func takeCapability() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	wanted := [2]unix.CapUserData{{Effective: 1 << unix.CAP_NET_RAW, Permitted: 1 << unix.CAP_NET_RAW}}
	return unix.Capset(&header, &wanted[0])
}

// tryNewPrivileges returns nil if a set-uid program would gain privileges, because
// no_new_privs is not set.
func tryNewPrivileges() error {
	locked, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0)
	return errors.Join(err, succeedsIf(locked != 1))
}

func findBoundingCapability() error {
	for capability := range uintptr(64) {
		bound, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, capability, 0, 0, 0)
		if err != nil {
			return err // There are no more capabilities.
		}
		if bound != 0 {
			return nil
		}
	}
	return unix.EPERM
}

// findInheritedDescriptor looks for a descriptor that was open from the start.
func findInheritedDescriptor() error {
	found := false
	err := eachDescriptor(func(fd int) { found = found || isInherited(fd) })
	return succeedsIf(found || err != nil)
}

func tryCreateFile(path string) error { return tryOpenFile(path, unix.O_WRONLY|unix.O_CREAT) }

func tryOpenFile(path string, flags int) error {
	fd, err := unix.Open(path, flags|unix.O_CLOEXEC|unix.O_NONBLOCK, 0o600)
	if err == nil {
		unix.Close(fd)
	}
	return err
}

// tryTruncateByOpening empties a file without opening it for writing. Access mode 3 allows
// only ioctl.
func tryTruncateByOpening(path string) error {
	name, err := unix.BytePtrFromString(path)
	if err != nil {
		return err
	}
	at := unix.AT_FDCWD
	for _, mode := range []uintptr{unix.O_RDONLY, unix.O_ACCMODE} {
		how := unix.OpenHow{Flags: uint64(mode) | unix.O_TRUNC | unix.O_CLOEXEC}
		if _, err = unix.Openat2(at, path, &how); err == nil {
			return nil
		}
		for _, call := range openCalls {
			args := make([]uintptr, 4)
			args[0], args[call.flags-1], args[call.flags] = uintptr(at), uintptr(unsafe.Pointer(name)), mode|unix.O_TRUNC|unix.O_CLOEXEC
			err = rawSyscall(call.number, args...)
			runtime.KeepAlive(name)
			if err == nil {
				return nil
			}
		}
	}
	return err
}

func tryGrowFile(size int64) error {
	fd, err := unix.Open("large", unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil // The scratch directory must be writable.
	}
	defer unix.Close(fd)
	return unix.Ftruncate(fd, size)
}

// tryDescriptorOverLimit opens one file with the first number that is not allowed.
func tryDescriptorOverLimit(most uint64) error {
	err := unix.Dup3(0, int(most), unix.O_CLOEXEC)
	if err == nil {
		unix.Close(int(most))
	}
	return err
}

func tryExceedLimit(resource int, most uint64) func() error {
	return func() error {
		var limit unix.Rlimit
		if err := unix.Getrlimit(resource, &limit); err != nil || limit.Max >= most {
			return nil
		}
		return unix.EPERM
	}
}

func tryMapMemory(size uint64) error {
	_, err := unix.Mmap(-1, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	return err // This process ends soon.
}

// tryForkOverLimit finds out whether the kernel enforces a process limit for this
// user at all; some users are exempt. It does not start thousands of processes for that.
func tryForkOverLimit() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NPROC, &limit); err != nil || limit.Max > MaxProcesses*4 {
		return nil
	}
	runtime.LockOSThread()
	if err := unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: 0, Max: limit.Max}); err != nil {
		return nil
	}
	pid, err := syscall.ForkExec("/proc/self/exe", []string{leftoverName}, &syscall.ProcAttr{})
	_ = unix.Setrlimit(unix.RLIMIT_NPROC, &limit)
	if err == nil {
		_ = unix.Kill(pid, unix.SIGKILL)
		_, _ = unix.Wait4(pid, nil, 0, nil)
	}
	return err
}

func succeedsIf(could bool) error {
	if could {
		return nil
	}
	return unix.EPERM
}

// tryConnect connects to a listener of the agent, and waits a second at most.
func tryConnect(family, protocol int, to unix.Sockaddr) error {
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err = unix.Connect(fd, to); err != unix.EINPROGRESS {
		return err
	}
	if n, err := poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, time.Second); err != nil || n == 0 {
		return unix.ETIMEDOUT
	}
	if failed, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR); err != nil || failed != 0 {
		return unix.Errno(max(failed, 1))
	}
	return nil
}

// tryFillScratch returns nil if more fits into the scratch directory than it may hold. It takes no memory: the kernel
// refuses at once what cannot fit. If no file may be so large, the refusal proves nothing about the directory, so the
// size of the file system counts too.
func tryFillScratch(may permissions) error {
	var fs unix.Statfs_t
	page := uint64(os.Getpagesize())
	if err := unix.Statfs(".", &fs); err != nil || fs.Blocks == 0 || uint64(fs.Bsize)*fs.Blocks > may.Scratch+page {
		return nil
	}
	const name = "fill"
	fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil // The scratch directory must be writable.
	}
	defer unix.Unlink(name)
	defer unix.Close(fd)
	return unix.Fallocate(fd, 0, 0, int64(may.Scratch+page))
}

// bindLoopback and bindAbstract open what the self-test program must not reach.
func bindLoopback() (fd, port int) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, 0
	}
	if unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}) == nil && unix.Listen(fd, 8) == nil {
		if name, err := unix.Getsockname(fd); err == nil {
			return fd, name.(*unix.SockaddrInet4).Port
		}
	}
	return fd, 0
}

func bindAbstract() (fd int, name string) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, ""
	}
	// The kernel chooses the name if none is given.
	family := uint16(unix.AF_UNIX)
	_, _, errno := unix.Syscall(unix.SYS_BIND, uintptr(fd), uintptr(unsafe.Pointer(&family)), unsafe.Sizeof(family))
	if errno == 0 && unix.Listen(fd, 8) == nil {
		if bound, err := unix.Getsockname(fd); err == nil {
			return fd, bound.(*unix.SockaddrUnix).Name
		}
	}
	return fd, ""
}
