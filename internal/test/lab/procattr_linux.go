package lab

import "syscall"

// processGroupAttr gives a child its own process group, so that only the lab receives terminal signals and
// can stop its children in order. It also kills the child if the lab dies. The kernel ties this to the parent
// thread, which is safe because Go ends only locked threads.
func processGroupAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
