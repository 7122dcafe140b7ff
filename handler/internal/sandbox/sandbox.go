// Package sandbox runs a program of the operator's, confined.
//
// New checks a program and everything it may use, SelfTest finds out what this host
// enforces, and Run runs the program once. Which program runs for which event is for
// package handler to say: nothing in here knows of events, queues or nodes.
//
// A process can only confine itself, so the agent starts a small program, the shim, which
// confines itself step by step and then becomes the program. Main does that. It works on Linux
// only; elsewhere New returns ErrUnsupported.
package sandbox

import (
	"errors"
	"log/slog"
	"os"
	"syscall"
	"time"
)

var (
	// ErrTimeout says that a run was killed because it took too long.
	ErrTimeout = errors.New("handler killed: it took too long")
	// ErrClosed says that a run was killed because its context was cancelled.
	ErrClosed = errors.New("handler killed: the agent is stopping")
	// ErrUnsupported says that this operating system cannot confine programs.
	ErrUnsupported = errors.New("handlers run on Linux only: this system cannot confine them")
)

// Config says which program runs, and what it may do. All paths are absolute, and no limit
// has a default.
type Config struct {
	Program string
	Name    string // what errors call the program

	User     string   // who runs it if the agent is root; nobody if empty
	Writable []string // files and directories, without symlinks in their paths
	Readable []string // if not empty, all that may be read beside the system's own folders
	Private  []string // what must not be read, whatever its modes say; it may be made later
	Network  bool     // it may use the host's network

	Timeout     time.Duration
	Memory      uint64 // bytes that each process can write to; at least LeastMemory
	Processes   int    // from 1 to MostProcesses
	OpenFiles   int    // of each process; at least LeastOpenFiles, at most OpenFilesAllowed
	FileSize    uint64 // bytes in one file; at least LeastFileSize
	ScratchSize uint64 // bytes in the scratch directory, where that is in memory; at least LeastScratchSize

	// Reduced runs the program on a host that cannot enforce every layer.
	Reduced bool

	// ScratchRoot is an existing directory for the runs' own directories.
	ScratchRoot string
	Logger      *slog.Logger
}

// The ends of what Config can ask for. A shim does not fit into less memory.
const (
	MinMemory      = 4 << 20
	MinFileSize    = 1 << 10
	MinScratchSize = 1 << 20
	MinOpenFiles   = 16
	MaxProcesses   = 4096
)

// Run is what one run of the program is given.
type Run struct {
	Arguments []string // beside the program's name

	// File, if not nil, is the content of a file that the program may read.
	File []byte

	// Input returns the whole environment and standard input. home is the run's own
	// directory, and file the path of File or empty. It is called when the program has been
	// checked, and once more if a pre-forked process turns out to be of no use.
	Input func(home, file string) (env []string, stdin []byte, err error)

	// ExtraFile, if not nil, is one more descriptor for the program, beside 0 to 2. Its number is
	// PassedAs, which is at least 10: scripts use those below.
	ExtraFile *os.File
	ExtraFD   int

	// Begin, if not nil, is called once when everything is ready. The program begins a
	// millisecond after it has returned nil, and never if it returns an error.
	Begin func() error

	// MaxStdout is up to how many bytes of standard output are returned in Result.Whole.
	MaxStdout int
}

// Result is what became of one run.
type Result struct {
	// Started says that the program itself ran. If it is false, Err says why nothing of
	// the program was executed.
	Started  bool
	ExitCode int            // -1 if the program did not exit by itself
	Signal   syscall.Signal // which ended the program; 0: none did
	Err      error          // why there is no exit code

	Stdout, Stderr Output
	WholeStdout    []byte // all of standard output, nil if that was more than Run.Whole

	Remains      Remains
	Reached      ReachedLimits
	TriedNetwork bool // it asked for the network, which it may not use

	Preforked   bool // by a process that was waiting for it
	hasSurvivor bool // a process of it still holds its output
}

// Remains is what a program has left behind when it ended. None of it outlives the run, which
// its author may not expect. The first five of each kind are named.
type Remains struct {
	Processes []string // that were still running, and were killed
	Files     []string // in the run's own directory, which was removed
}

// ReachedLimits says which limits a run has reached, as the kernel has counted it. Of others only the
// program knows.
type ReachedLimits struct {
	Memory    bool // of all processes together: some were killed
	Processes bool
	Scratch   bool // the scratch directory was full at the end
}

// Done reports whether the program ran and exited with 0.
func (r Result) Done() bool { return r.Started && r.Err == nil && r.ExitCode == 0 }

// Layer is one of the things that confine a program. Whether it is enforced was tried by
// the self-test.
type Layer struct {
	Name     string
	Enforced bool
	Detail   string
}

// Path is where programs, and env(1) for them, look for others. It is fixed so that
// nothing in the agent's own environment can decide which program runs. The order is that of
// root's shell and of systemd: a link `serf` in /usr/local/bin comes before the program of a package.
const Path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
