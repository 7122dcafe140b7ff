package agent

import (
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/network"
	"github.com/secgossip/secgossip/internal/rights"
	"github.com/secgossip/secgossip/internal/runner"
	"github.com/secgossip/secgossip/internal/systemd"
)

// networkName is argument 0 of this executable when it is started as the network process.
const networkName = "secgossip-network"

// networkComm is the name of that process in ps, top and ss, which show 15 bytes.
const networkComm = "secgossip-net"

// timerSlack is how much later than asked for the kernel may wake the network process. While a Go
// program has anything to do, its runtime looks at it every 20 us, and that took a quarter of the
// processor time of an event. No timer of an agent is for less than 2 ms.
const timerSlack = time.Millisecond

// keepStacks leaves goroutines the stacks they have. A garbage collection would make them smaller,
// and to let them grow again the runtime reads its tables of all functions on them: 4 MiB.
const keepStacks = "GODEBUG=gcshrinkstackoff=1"

// spawn starts this executable again as the network process, which shares the locks.
func spawn(home, stateDir *os.File, logFormat string, _ io.Writer) (*runner.Network, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "link"), os.NewFile(uintptr(fds[1]), "link")
	defer theirs.Close()
	nothing, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		ours.Close()
		return nil, err
	}
	defer nothing.Close()
	type outcome struct {
		proc      *os.Process
		ownMounts bool
		err       error
	}
	started := make(chan outcome, 1)
	exited := make(chan error, 1)
	go func() {
		// The kernel sends Pdeathsig when this thread ends, so it must last as long as
		// the process.
		runtime.LockOSThread()
		// The network process has this from its start, and so has each of its threads.
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0) // without it, it uses more processor time
		emptyBounding()
		start := func(unshare uintptr) (*os.Process, error) {
			return os.StartProcess("/proc/self/exe", []string{networkName, logFormat}, &os.ProcAttr{
				Env:   append(os.Environ(), keepStacks), // a GODEBUG that was set stays
				Files: []*os.File{nothing, nothing, os.Stderr, network.LinkFD: theirs, network.HomeFD: home, network.DirFD: stateDir},
				Sys:   &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Unshareflags: unshare},
			})
		}
		// If a mount namespace is not allowed, it starts without one.
		ownMounts := network.WantsOwnMounts()
		var proc *os.Process
		err := error(unix.EPERM)
		if ownMounts {
			proc, err = start(unix.CLONE_NEWNS)
			ownMounts = err == nil
		}
		if err != nil {
			proc, err = start(0)
		}
		started <- outcome{proc, ownMounts, err}
		if err == nil {
			_, err = proc.Wait()
			exited <- err
		}
	}()
	begun := <-started // a fork: it takes no time
	if begun.err != nil {
		ours.Close()
		return nil, begun.err
	}
	return &runner.Network{Pipe: ours, Exited: exited, OwnMounts: begun.ownMounts, Kill: func() {
		_ = begun.proc.Kill() // it may have ended
	}}, nil
}

// emptyBounding has the network process begin with the capabilities of this thread and an empty bounding set, if that is
// allowed. That process has several threads from its start, and it would take longer there. Without capabilities and with
// no_new_privs the set has no effect anyway.
func emptyBounding() {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var held [2]unix.CapUserData
	if os.Geteuid() != 0 || unix.Capget(&header, &held[0]) != nil {
		return
	}
	for i := range held {
		held[i].Inheritable = held[i].Permitted
	}
	if unix.Capset(&header, &held[0]) == nil {
		_ = rights.EmptyBounding()
	}
}

// networkMain runs the network process, if this process was started as that.
func networkMain() {
	if len(os.Args) != 2 || os.Args[0] != networkName {
		return
	}
	// The name would be "exe", from the path by which this file was started.
	_ = os.WriteFile("/proc/self/comm", []byte(networkComm), 0) // it stays "exe" without /proc
	// Privileges are dropped on this thread, which must last as long as the process.
	runtime.LockOSThread()
	// A terminal sends these signals to both processes. The runner handles them.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	logs.SurviveBrokenPipe()
	log := logs.NewLines(logs.NewFormatWriter(os.Args[1], systemd.Log(os.Stderr)))
	startTrimming()
	unix.CloseOnExec(network.LinkFD)
	unix.CloseOnExec(network.HomeFD)
	unix.CloseOnExec(network.DirFD)
	if err := unix.SetNonblock(network.LinkFD, true); err != nil {
		os.Exit(1) // no runner has started this process
	}
	l := link.New(os.NewFile(network.LinkFD, "link"), link.Network)
	// Without the runner this process ends at once: its files are consistent at every moment.
	network.Run(l, log, func() { os.Exit(1) })
	_ = l.Close() // an error means that the runner is gone already
	log.Close()
	os.Exit(0)
}
