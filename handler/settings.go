package handler

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/action"
)

// Sandbox says what to do on a machine that cannot confine handlers fully.
type Sandbox string

const (
	// Strict refuses to run handlers there. It is what "" means.
	Strict Sandbox = "strict"
	// Reduced runs them with the layers there are. Layers says which, and
	// never running as root is not one of those that can be missing.
	Reduced Sandbox = "reduced"
)

// Input is the form in which a handler is told of an event.
type Input string

const (
	// InputSerf is Serf's: variables, and the payload or the members on
	// standard input. It is what "" means.
	InputSerf Input = "serf"
	// InputJSON is one JSON document on standard input. Nothing that came from
	// the network is in the environment then.
	InputJSON Input = "json"
)

// What holds for a handler whose settings say nothing else.
const (
	// DefaultTimeout is how long a run may take.
	DefaultTimeout = 30 * time.Second
	// DefaultConcurrency is one: the runs of a handler follow one another.
	DefaultConcurrency = 1
	// DefaultQueue is how many events wait for one handler: more than a burst has, and
	// some 50 MiB of memory. Beyond it the oldest are dropped and counted, as they are
	// beyond a smaller number in the settings, for handlers that only need the latest.
	DefaultQueue = 100_000
	// DefaultMemory bounds what a process can write to in private memory, in bytes. It is the
	// least: where a quarter of the host's memory is more, that counts. Programs reserve much
	// that they never use, and the more the larger the host is: Java a 64th of its memory, and
	// numpy 136 MiB for each processor.
	DefaultMemory = 1 << 30
	// DefaultProcesses stops a fork bomb while it is harmless. Threads count, and many programs
	// start some for each processor: there may be 8 for each of 64, and as many again.
	DefaultProcesses = 1024
	// DefaultOpenFiles is what Linux allows every process. Java has each of its libraries open.
	DefaultOpenFiles = 4096
	// DefaultFileSize bounds one file, not a file system, in bytes. .NET makes one of 2 GiB in
	// memory, which stays almost empty.
	DefaultFileSize = 4 << 30
	// DefaultScratchSize is for the temporary folder, in bytes. Like DefaultMemory it is the least.
	DefaultScratchSize = 64 << 20
)

// The ends of what can be set, beside those of package sandbox: of waiting events and of
// runs at once there must be an end.
const (
	maxTimeout     = time.Hour
	maxConcurrency = 32
	maxHandlers    = 1024
	maxQueue       = 1_000_000
	maxMemory      = 64 << 30
	maxFileSize    = 64 << 30
	maxOpenFiles   = 1 << 20
)

// Settings are the operator's. The zero value is the strictest.
type Settings struct {
	// User runs the handlers of an agent that is root: a name or a number,
	// nobody by default. An agent that is not root can only name itself.
	User string

	// Writable are files and directories that handlers may write to. They
	// exist, and no part of their path is a symlink.
	Writable []string

	// Readable, if not empty, is all that a handler may read beside the system's
	// own folders and what is writable. Empty, it is what its user may read. The
	// agent's private files are never among it.
	Readable []string

	// Network leaves a handler the network that its user has.
	Network bool

	// Client is the home of a client by which a handler may call the agent, and which its
	// user owns. It finds the path in SECGOSSIP_HOME, and has the network.
	Client string

	// Actions are commands for /bin/sh -c that a handler may have the agent run by their names, with
	// the agent's own rights or, if systemd has started it as root, all rights of root. What is asked
	// for at once runs once.
	Actions map[string]string

	// Timeout is how long a run may take, and each action that it asks for. An action may always
	// take as long as the Timeout of all handlers.
	Timeout time.Duration

	Concurrency int    // runs at once
	Queue       int    // events that wait
	Memory      uint64 // of one process, in bytes
	Processes   int    // threads count too
	OpenFiles   int    // of one process
	FileSize    uint64 // of one file, in bytes
	ScratchSize uint64 // of the temporary folder, in bytes

	Input Input

	// Idempotent says that a run may be repeated: one that a crash cut short is,
	// once.
	Idempotent bool

	Sandbox Sandbox
}

// withOwn lays own over s: the settings of one handler over those of all.
func (s Settings) withOwn(own Settings) Settings {
	return Settings{
		User:        cmp.Or(own.User, s.User),
		Writable:    slices.Concat(s.Writable, own.Writable),
		Readable:    slices.Concat(s.Readable, own.Readable),
		Network:     own.Network || s.Network,
		Client:      cmp.Or(own.Client, s.Client),
		Actions:     union(s.Actions, own.Actions),
		Timeout:     cmp.Or(own.Timeout, s.Timeout),
		Concurrency: cmp.Or(own.Concurrency, s.Concurrency),
		Queue:       cmp.Or(own.Queue, s.Queue),
		Memory:      cmp.Or(own.Memory, s.Memory),
		Processes:   cmp.Or(own.Processes, s.Processes),
		OpenFiles:   cmp.Or(own.OpenFiles, s.OpenFiles),
		FileSize:    cmp.Or(own.FileSize, s.FileSize),
		ScratchSize: cmp.Or(own.ScratchSize, s.ScratchSize),
		Input:       cmp.Or(own.Input, s.Input),
		Idempotent:  own.Idempotent || s.Idempotent,
		Sandbox:     cmp.Or(own.Sandbox, s.Sandbox),
	}
}

// union returns the entries of both maps. It is nil if there are none, so that equal settings are
// deeply equal.
func union(below, above map[string]string) map[string]string {
	if len(below)+len(above) == 0 {
		return nil
	}
	all := make(map[string]string)
	maps.Copy(all, below)
	maps.Copy(all, above)
	return all
}

func (s Settings) withDefaults() Settings {
	return Settings{
		Timeout: DefaultTimeout, Concurrency: DefaultConcurrency, Queue: DefaultQueue,
		Memory: quarterOfHost(DefaultMemory), Processes: DefaultProcesses, FileSize: DefaultFileSize,
		OpenFiles: int(min(DefaultOpenFiles, sandbox.OpenFilesAllowed())), ScratchSize: quarterOfHost(DefaultScratchSize),
		Input: InputSerf, Sandbox: Strict,
	}.withOwn(s)
}

// quarterOfHost returns a quarter of the memory of this host, between least and mostMemory.
func quarterOfHost(least uint64) uint64 { return min(max(least, sandbox.HostMemory()/4), maxMemory) }

// Check reports every setting that makes no sense on any machine. What was left
// out is no problem.
func (s Settings) Check() error {
	s = s.withDefaults()
	var problems []error
	within := func(what string, ok bool, value, least, most any) {
		if !ok {
			problems = append(problems, fmt.Errorf("%s %v: from %v to %v", what, value, least, most))
		}
	}
	if s.Timeout < 0 {
		problems = append(problems, fmt.Errorf("handler timeout %v is negative", s.Timeout))
	}
	within("timeout", s.Timeout <= maxTimeout, s.Timeout, "1s", "1h")
	within("concurrency", s.Concurrency >= 1 && s.Concurrency <= maxConcurrency, s.Concurrency, 1, maxConcurrency)
	within("queue", s.Queue >= 1 && s.Queue <= maxQueue, s.Queue, 1, maxQueue)
	within("memory", s.Memory >= sandbox.LeastMemory && s.Memory <= maxMemory, s.Memory, "4MiB", "64GiB")
	within("processes", s.Processes >= 1 && s.Processes <= sandbox.MostProcesses, s.Processes, 1, sandbox.MostProcesses)
	within("open-files", s.OpenFiles >= sandbox.LeastOpenFiles && s.OpenFiles <= maxOpenFiles, s.OpenFiles, sandbox.LeastOpenFiles, maxOpenFiles)
	within("file-size", s.FileSize >= sandbox.LeastFileSize && s.FileSize <= maxFileSize, s.FileSize, "1KiB", "64GiB")
	within("scratch-size", s.ScratchSize >= sandbox.LeastScratchSize && s.ScratchSize <= maxMemory, s.ScratchSize, "1MiB", "64GiB")
	if s.Input != InputSerf && s.Input != InputJSON {
		problems = append(problems, fmt.Errorf("input %q: it is %q or %q", s.Input, InputSerf, InputJSON))
	}
	if s.Sandbox != Strict && s.Sandbox != Reduced {
		problems = append(problems, fmt.Errorf("sandbox %q: it is %q or %q", s.Sandbox, Strict, Reduced))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Actions)) {
		if err := action.CheckName(name); err != nil {
			problems = append(problems, err)
		}
		if line := s.Actions[name]; strings.TrimSpace(line) == "" || strings.ContainsRune(line, 0) {
			problems = append(problems, fmt.Errorf("action %q: %q is no command", name, line))
		}
	}
	return errors.Join(problems...)
}
