//go:build linux

package kernel

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
	"unsafe"
)

// Killed is the exit code of a process that was killed.
const Killed = -9

// Machine is a simulated host with one address, one clock and one disk.
type Machine struct {
	Addr        netip.Addr
	Disk        *Disk
	ClockOffset time.Duration // how far the wall clock is ahead
	IsBehindNAT bool          // accepts only answers to its own connections and datagrams
	Protocol    uint8         // minor version that the next agent announces; 0 for the present version
	Log         io.Writer     // standard error of the network process

	// OnWithheld makes the next agent lie with offers, requests and indexes. The agent calls it for each request that it
	// does not answer. It is nil for an honest host.
	OnWithheld func()

	// RunProgram simulates a handler. It calls begin first, and returns the code -1 if ctx has ended the program.
	RunProgram func(ctx context.Context, p Program, begin func() error) (code int, stdout []byte, err error)

	// HasCurrentEpoch reports whether the primary epoch of the running agent covers all its revocations.
	HasCurrentEpoch func() bool

	// ListRevocations and TrustListDigest return the state of the latest agent. A command would take time, in which
	// that state could change.
	ListRevocations func() []Revocation
	TrustListDigest func() [32]byte

	network    *Network
	powerCuts  int
	processes  []*Process
	lastSentAt map[netip.AddrPort]time.Time // the mappings of the NAT
}

// Program is a handler program with its input.
type Program struct {
	Path  string
	Env   []string
	Stdin []byte
}

// Process is a group of goroutines with their files and sockets.
type Process struct {
	Machine *Machine
	Child   *Process // the network process of a runner; it ends with the runner
	Code    int      // exit code, after Done is closed
	Done    chan struct{}

	handle   unsafe.Pointer // the process in package runtime
	hasEnded bool
	signals  chan<- os.Signal
	files    map[int]*file
	sockets  map[int]io.Closer
}

// Revocation holds some fields of a revocation, with their names in the output of commands.
type Revocation struct {
	Verb, Kind, Name string
	Issued           time.Time
}

// Current returns the process of the calling goroutine, or nil for a goroutine of the simulator.
func Current() *Process {
	p, _ := simOwner().(*Process)
	return p
}

// Start runs main in a new process.
func (m *Machine) Start(main func() (code int)) *Process {
	p := &Process{Machine: m, Done: make(chan struct{}), files: make(map[int]*file), sockets: make(map[int]io.Closer)}
	p.handle = simNewProcess(p, &m.ClockOffset)
	m.processes = append(m.processes, p)
	m.network.collectGarbage()
	defer simSwitch(simSwitch(p.handle))
	go func() { p.endProcess(main()) }()
	return p
}

// IsRunning reports whether the process exists and has not ended.
func (p *Process) IsRunning() bool { return p != nil && !p.hasEnded }

// Kill ends the process at once. The process may be nil.
func (p *Process) Kill() { p.endProcess(Killed) }

// endProcess stops all goroutines of the process where they are, and closes its files and sockets.
func (p *Process) endProcess(code int) {
	if !p.IsRunning() {
		return
	}
	defer simSwitch(simSwitch(nil))
	p.hasEnded, p.Code = true, code
	simStop(p.handle, -1)
	p.Child.Kill()
	p.Machine.processes = slices.DeleteFunc(p.Machine.processes, func(other *Process) bool { return other == p })
	for _, id := range slices.Sorted(maps.Keys(p.sockets)) {
		p.sockets[id].Close()
	}
	for _, f := range p.files {
		f.unlock()
	}
	close(p.Done)
}

// Signal sends a signal. Without a handler for the signal, the process ends.
func (p *Process) Signal(s os.Signal) {
	if p.signals == nil {
		p.Kill()
	}
	select {
	case p.signals <- s:
	default:
	}
}

// Notify replaces signal.Notify.
func (p *Process) Notify(c chan<- os.Signal, signals []os.Signal) {
	if slices.Contains(signals, os.Signal(syscall.SIGTERM)) {
		p.signals = c
	}
}

// Pause freezes all processes of the machine for d, and returns afterwards. The clocks keep running.
func (m *Machine) Pause(d time.Duration) {
	frozen := slices.Clone(m.processes)
	for _, p := range frozen {
		simStop(p.handle, d)
	}
	time.Sleep(d)
	for _, p := range frozen {
		if p.IsRunning() {
			simContinue(p.handle)
		}
	}
}

// CutPower ends all processes, and undoes some of the changes to the disk that were not synced. Block the paths of the
// machine first, so that other machines receive no packet.
func (m *Machine) CutPower() {
	defer simSwitch(simSwitch(nil))
	m.network.Internet.Host(m.Addr).Kill()
	for _, p := range slices.Clone(m.processes) {
		p.Kill()
	}
	m.Disk.cutPower()
	m.powerCuts++
}

// BootID identifies the machine and its current boot.
func (m *Machine) BootID() string { return fmt.Sprint(m.Addr, "-", m.powerCuts) }

// Do calls f as a part of a short process on the machine, so that f can use package os with the machine's disk.
// The disk is never full, slow or crashing for f, and the changes of f are durable.
func (m *Machine) Do(f func()) {
	p := &Process{Machine: m, files: make(map[int]*file)}
	defer simSwitch(simSwitch(simNewProcess(p, &m.ClockOffset)))
	m.Disk.withoutFaults(f)
}

// Outside calls f without the clock and the disk of the current process.
func Outside(f func()) {
	defer simSwitch(simSwitch(nil))
	f()
}
