package sandbox

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// shimName is the process name under which an executable becomes the shim: see openShimFile.
const shimName = "secgossip-handler-shim"

// The shim's descriptors besides 0 to 2. All of them are closed when the program is executed.
const (
	specFD    = 3 // a spec as JSON
	controlFD = 4 // the control socket: brings the job, and takes the status that parseStatus reads
	programFD = 5 // the program, which the shim may read wherever it is
	shimFD    = 6 // the shim's own file, which the shim closes first
)

// spec tells a new shim how to confine itself. It is the same for all runs of a program.
// Like the job it is sent in an unnamed file that only the agent and the shim can reach,
// because every user can read a process's arguments.
type spec struct {
	Work string // working directory; handlers may write there

	Roots    []string // folders and files that may be read
	Readable []string // may be read although it is in Private
	Writable []string
	Private  []string

	UID, GID      int
	Groups        []int
	Switched      bool // the shim was started as another user
	EmptyBounding bool // the shim can and must empty the bounding set
	Landlock      int  // the Landlock ABI that protects files; 0: none
	FilterCalls   bool
	CPUSeconds    uint64
	Permissions   permissions
	Namespaces    map[string]string // that the run has of its own, with the ids of the agent's
	Parent        int               // the agent's process id; 0 in a process namespace of its own
	OwnUser       bool              // the shim has to make the namespaces itself, in a user namespace
	CountOwn      bool              // the kernel counts only this run's processes
}

// refusesTruncation reports whether seccomp must refuse what this Landlock ABI does not
// govern.
func (s *spec) refusesTruncation() bool { return s.Landlock > 0 && s.Landlock < truncateLandlock }

// hasPIDNamespace reports whether the run has a process namespace, in which the shim stays
// as process 1.
func (s *spec) hasPIDNamespace() bool { return s.Namespaces["pid"] != "" }

// usesMountTree reports whether mounts protect files in the place of Landlock: see tree.
func (s *spec) usesMountTree() bool { return s.Landlock == 0 && len(s.Namespaces) > 0 }

// job tells a confined shim what to run.
type job struct {
	*spec `json:"-"`

	Program string // the path as configured, for messages

	Argv []string
	Env  []string

	InPlaceOf string // the program that a self-test stands in for; empty: this is a run
	Script    bool   // the script comes along; self-tests only
	PassedAs  int    // the number of a descriptor for the program; 0: there is none

	// Descriptors in the shim that came with the job.
	program  int // the program or its interpreter
	selfTest int // the self-test program; self-tests only
	script   int // the script; self-tests only
	extraFD  int // the one for the program itself
}

// executableFD is the descriptor of the file that the shim executes.
func (j *job) executableFD() int {
	if j.InPlaceOf != "" {
		return j.selfTest
	}
	return j.program
}

// descriptors returns where to store the descriptors that come with this job, in their order.
func (j *job) descriptors() []*int {
	fds := []*int{&j.program}
	if j.InPlaceOf != "" {
		fds = append(fds, &j.selfTest)
	}
	if j.Script {
		fds = append(fds, &j.script)
	}
	if j.PassedAs != 0 {
		fds = append(fds, &j.extraFD)
	}
	return fds
}

func (c *Confinement) newSpec(dir *scratch) (*spec, error) {
	s := &spec{
		Work:     dir.work,
		Roots:    c.roots(),
		Readable: []string{dir.program}, Writable: c.writable, Private: c.private,
		UID: c.account.uid, GID: c.account.gid, Groups: c.account.groups, Switched: c.account.isOtherUser,
		EmptyBounding: c.canEmptyBounding(),
		Landlock:      c.landlock,
		FilterCalls:   c.filterCalls,
		Permissions:   c.permissions,
		CPUSeconds:    processorSeconds(c.timeout),
		Parent:        os.Getpid(),
	}
	if c.isolation == noIsolation {
		return s, nil
	}
	s.Namespaces, s.OwnUser, s.CountOwn = map[string]string{}, c.isolation == singleUserNamespace, c.countsOwnProcesses()
	if s.OwnUser {
		s.Groups = groupsInNamespace(c.account.groups, c.account.gid)
	} else if c.hasPIDNamespace() {
		s.Parent = 0
	}
	for _, ns := range c.runNamespaces() {
		id, err := namespaceID(ns.name)
		if err != nil {
			return nil, fmt.Errorf("namespaces: %w", err)
		}
		s.Namespaces[ns.name] = id
	}
	return s, nil
}

// memoryFile puts a message for the shim into an unnamed file. Unlike a pipe, a file
// takes any amount before somebody reads it.
func memoryFile(name string, what any) (*os.File, error) {
	text, err := json.Marshal(what)
	if err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("memfd_create: %w", err)
	}
	file := os.NewFile(uintptr(fd), name)
	if _, err = file.Write(text); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// readMemoryFile reads what memoryFile wrote, and closes the file.
func readMemoryFile(fd int, name string, into any) error {
	file := os.NewFile(uintptr(fd), name)
	defer file.Close()
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("reading the %s: %w", name, err)
	}
	return nil
}

// What the shim writes to the control socket. confinedMark means that it is confined and
// waits for its job, and readyMark that it is about to execute the program. If that
// works the socket closes without another word, unless the shim stays as process 1: then
// it writes endedMark and an ending at the end. If a step fails, the
// shim writes the reason, with or without a mark before it. Programs never hold this
// socket, so they cannot forge any of this.
const (
	confinedMark = "confined\n"
	readyMark    = "ready\n"
	endedMark    = "ended "
	maxStatus    = 4 << 10
)

// exitReport is how a program ended, as process 1 of its run has seen it.
type exitReport struct {
	Status  unix.WaitStatus
	Remains Remains
	Full    bool // the scratch directory
}

// parseStatus reads what the shim has written after confinedMark. end is nil unless the
// shim has reported how the program ended.
func parseStatus(status string) (ready bool, end *exitReport, problem string) {
	problem, ready = strings.CutPrefix(status, readyMark)
	if text, ended := strings.CutPrefix(problem, endedMark); ready && ended {
		if json.Unmarshal([]byte(text), &end) == nil && end != nil {
			return ready, end, ""
		}
		return ready, nil, problem
	}
	return ready, nil, problem
}
