package handler

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/action"
	"github.com/secgossip/secgossip/internal/shell"
)

// Output is what a handler wrote to one stream. Its fields are
//
//	Head    []byte // the first 32 KiB
//	Tail    []byte // the last 32 KiB of what did not fit into Head
//	Omitted int64  // bytes between the two that were not kept
//
// Bytes returns what was kept, and String the same with a mark where something is missing.
type Output = sandbox.Output

// Layer is one of the things that confine a handler. Whether it is enforced was tried by
// the handler's self-test. Its fields are
//
//	Name     string
//	Enforced bool
//	Detail   string
type Layer = sandbox.Layer

// UnsafeError names the part of a path that others could use to exchange a program, and
// the command that mends it. Its fields are
//
//	Part    string // the file, directory or symlink
//	Problem string
//	Fix     string
type UnsafeError = sandbox.UnsafeError

var (
	// ErrTimeout says that a run was killed because it took too long.
	ErrTimeout = sandbox.ErrTimeout
	// ErrClosed says that a run was killed because the agent is stopping.
	ErrClosed = sandbox.ErrClosed
	// ErrUnsupported says that this operating system cannot confine
	// handlers, for which reason none runs.
	ErrUnsupported = sandbox.ErrUnsupported
)

// ShimMain makes this process the shim if it was started as one, or runs an action if systemd has
// started it for one, and does not return then. Otherwise it returns at once. It must be the first
// thing in main, and in TestMain of every package whose tests run handlers: an agent starts its own
// file again to confine a handler.
func ShimMain() {
	sandbox.Main()
	action.Main()
}

// Check reports why the program at path must not be run as a handler by an
// agent with this uid: it does not exist, is not executable, is nothing the
// kernel or an interpreter can run, or others could write to it or to a
// directory above it. For the last the error is an *UnsafeError. The
// interpreter of a script is checked in the same way.
func Check(path string, agentUID int) error { return sandbox.Check(path, agentUID) }

// confine checks the program of a handler whose settings are complete.
func (c Config) confine(s Spec) (*sandbox.Confinement, error) {
	own, program := s.Settings, s.Program
	if own.Client != "" && len(own.Readable) > 0 {
		own.Readable = append(slices.Clip(own.Readable), own.Client)
	}
	if s.Shell {
		program = sandbox.Shell
	}
	confinement, err := sandbox.New(sandbox.Config{
		Program: program, Name: s.title(),
		User: own.User, Writable: own.Writable, Readable: own.Readable, Private: c.Private, Network: own.Network || own.Client != "",
		Timeout: own.Timeout, Memory: own.Memory, Processes: own.Processes,
		OpenFiles: own.OpenFiles, FileSize: own.FileSize, ScratchSize: own.ScratchSize,
		Reduced:     own.Sandbox == Reduced,
		ScratchRoot: c.ScratchRoot, Logger: c.Logger,
	})
	if s.Shell {
		err = explainMissingShell(s.title(), err)
	}
	return confinement, errors.Join(err, s.checkFilterNames(), s.checkCommand(), s.checkClient(c.Private), c.checkActions(s))
}

// explainMissingShell adds a fix to the error of a command line on a host without a shell, such as an image made FROM
// scratch.
func explainMissingShell(title string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("handler %q is a command line, and there is no %s to run it: %w; fix: name a program by its path alone, without arguments",
		title, sandbox.Shell, err)
}

// checkClient checks that a handler can have a client at all. Whether its user may read the
// files, the commands in the run find out.
func (s Spec) checkClient(private []string) error {
	client := s.Settings.Client
	if client == "" {
		return nil
	}
	if slices.ContainsFunc(private, func(path string) bool { return sandbox.Within(client, path) || sandbox.Within(path, client) }) {
		return fmt.Errorf("handler %q: client %q is the agent's own; fix: secgossip pki issue client NAME --out DIR, with a DIR that belongs to the handler's user",
			s.title(), client)
	}
	if _, err := os.Stat(filepath.Join(client, "client")); err != nil {
		return fmt.Errorf("handler %q: client: %w; fix: secgossip pki issue client NAME --out %s", s.title(), err, shell.Quote(client))
	}
	return nil
}

// newSandboxRun is a run of a program that is told of e. agent is Config.Agent.
func newSandboxRun(s Settings, agent string, e Event) sandbox.Run {
	return sandbox.Run{Input: func(home, file string) (env []string, stdin []byte, err error) {
		if env, err = environmentFor(s.Input, e, home); err == nil {
			stdin, err = inputFor(s.Input, e)
		}
		if err != nil {
			err = &eventError{err}
		}
		if s.Client != "" {
			env = append(env, clientVariable+"="+s.Client)
			if agent != "" {
				env = append(env, agentVariable+"="+agent)
			}
		}
		if file != "" {
			env = append(env, membersVariable+"="+file)
		}
		return env, stdin, err
	}}
}
