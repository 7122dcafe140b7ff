// Package procfs parses the files in which Linux describes processes and mounts.
package procfs

import (
	"os"
	"strconv"
	"strings"
)

// Process holds the fields of /proc/PID/stat that identify a process or a thread. See proc_pid_stat(5).
type Process struct {
	PID, Parent, Session int
	State                byte   // such as 'T' for a stopped process, or 'Z' for a zombie
	StartTime            string // distinguishes processes that have the same PID one after another
}

// ReadProcess returns false if the process is gone. A zombie still exists.
func ReadProcess(pid int) (p Process, exists bool) {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	// The format is "PID (NAME) STATE PARENT GROUP SESSION ...", and NAME may contain any character.
	_, rest, _ := strings.CutLast(string(stat), ")")
	fields := strings.Fields(rest)
	const state, parent, session, startTime = 0, 1, 3, 19
	if len(fields) <= startTime {
		return Process{}, false
	}
	p = Process{PID: pid, State: fields[state][0], StartTime: fields[startTime]}
	p.Parent, _ = strconv.Atoi(fields[parent]) // the kernel prints numbers here
	p.Session, _ = strconv.Atoi(fields[session])
	return p, true
}

// ListProcesses returns the processes that /proc shows, including zombies.
func ListProcesses() (processes []Process) {
	entries, _ := os.ReadDir("/proc") // without /proc, no process is visible
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p, exists := ReadProcess(pid); exists {
			processes = append(processes, p)
		}
	}
	return processes
}
