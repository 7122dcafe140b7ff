package sandbox

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// runOuterShim starts the shim again in a user namespace and waits for it to end.
//
// An agent that is not root cannot do that itself. The owner of a process writes the id
// mappings of its user namespace, but the agent's memory is unreadable, which makes root
// the owner of its children. This process is readable, and has no secrets.
//
// It returns only if the second shim could not be started.
func runOuterShim(spec *spec, control *os.File) error {
	if err := tieToAgent(spec.Parent); err != nil {
		return err
	}
	inner := *spec
	inner.OwnUser, inner.Parent = false, 0
	if !spec.hasPIDNamespace() {
		inner.Parent = os.Getpid()
	}
	text, err := memoryFile("spec", inner)
	if err != nil {
		return err
	}
	files := []*os.File{os.Stdin, os.Stdout, os.Stderr, specFD: text, controlFD: control, programFD: os.NewFile(programFD, "program")}
	sys := &syscall.SysProcAttr{
		Pdeathsig: syscall.SIGKILL,
		// The namespace contains only this user and this group. The shim has every
		// capability in the run's own namespaces, and none outside.
		UidMappings: []syscall.SysProcIDMap{{ContainerID: os.Getuid(), HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: os.Getgid(), HostID: os.Getgid(), Size: 1}},
		AmbientCaps: []uintptr{unix.CAP_SETPCAP},
	}
	list := []namespace{{"user", unix.CLONE_NEWUSER}}
	for _, ns := range namespaces {
		if spec.Namespaces[ns.name] != "" {
			list = append(list, ns)
		}
	}
	startInNamespaces(sys, list)
	proc, err := os.StartProcess("/proc/self/exe", []string{shimName}, &os.ProcAttr{Dir: "/", Env: []string{}, Files: files, Sys: sys})
	if err != nil {
		return fmt.Errorf(namespaceErrPrefix+"starting the shim in a user namespace: %w", err)
	}
	for _, file := range files {
		file.Close() // Otherwise a pipe that the program closes stays open.
	}
	var ended unix.WaitStatus
	for {
		if _, err := unix.Wait4(proc.Pid, &ended, 0, nil); err != unix.EINTR {
			break
		}
	}
	if ended.Signaled() {
		_ = unix.Kill(os.Getpid(), unix.SIGKILL) // End in the same way, for the agent to see.
	}
	syscall.Exit(ended.ExitStatus())
	return nil
}
