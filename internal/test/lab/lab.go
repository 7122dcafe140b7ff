// Package lab runs agents as processes, for the demo, tests and benchmarks.
//
// It drives the secgossip program as an operator would. It creates homes with `init` and `pki issue`, and
// reads the output of commands with --json. A [Lab] is the folder that holds all files, and a [Node] is one
// agent. A [Network] gives each agent its own network namespace and packet filter.
//
// Every wait has a deadline. Removing a lab and its networks leaves nothing on the host.
package lab

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
)

// Lab holds the path of a secgossip program and a temporary folder with this layout:
//
//	web-1 web-2 alice ... homes, 0700
//	handlers/             handler programs
//	output/               handler output, one file per node
//	scratch/              TMPDIR of the agents, in which handlers run
//	logs/                 one log per node
//
// The handler user can access everything except the homes and the logs.
type Lab struct {
	Bin        string // absolute path of the program
	Path       string // path of the folder
	Handlers   Account
	Passphrase string // passphrase of the root key; set by Init

	startedNodes []*Node        // all nodes that were ever started, without duplicates
	reservations []net.Listener // see reservePorts
}

// New creates the folder of a lab, with purpose in its name. If it fails, it removes the folder.
func New(bin, purpose string) (l *Lab, err error) {
	l = &Lab{Bin: bin}
	if l.Handlers, err = HandlerAccount(); err != nil {
		return nil, err
	}
	// The handler user may be unable to reach TMPDIR. If /tmp has noexec, the Makefile sets LAB_TMPDIR.
	parent := cmp.Or(os.Getenv("LAB_TMPDIR"), "/tmp")
	if l.Path, err = os.MkdirTemp(parent, "secgossip-"+purpose+"-"); err != nil {
		return nil, err
	}
	err = errors.Join(
		os.Chmod(l.Path, 0o755),
		l.mkdir("handlers", 0o755), l.mkdir("output", 0o755), l.mkdir("scratch", 0o755), l.mkdir("logs", 0o700),
	)
	if err != nil {
		return nil, errors.Join(err, l.Remove())
	}
	return l, nil
}

// Remove removes the folder and releases the ports. Stop the agents first.
func (l *Lab) Remove() error {
	for _, reservation := range l.reservations {
		reservation.Close()
	}
	return os.RemoveAll(l.Path)
}

// PathOf returns the path of name in the lab's folder. For the name of a node or client, this is its home.
func (l *Lab) PathOf(name string) string { return filepath.Join(l.Path, name) }

// Program returns the path of a handler program.
func (l *Lab) Program(name string) string { return l.PathOf(filepath.Join("handlers", name)) }

// Output returns the path of the file that the handlers of a node may write.
func (l *Lab) Output(node string) string { return l.PathOf(filepath.Join("output", node+".txt")) }

// Log returns the path of a node's log.
func (l *Lab) Log(node string) string { return l.PathOf(filepath.Join("logs", node+".log")) }

// WriteProgram writes an executable handler program.
func (l *Lab) WriteProgram(name, script string) error {
	return errors.Join(os.WriteFile(l.Program(name), []byte(script), 0o755), os.Chmod(l.Program(name), 0o755))
}

func (l *Lab) mkdir(name string, mode fs.FileMode) error {
	// Chmod overrides the umask.
	return errors.Join(os.Mkdir(l.PathOf(name), mode), os.Chmod(l.PathOf(name), mode))
}
