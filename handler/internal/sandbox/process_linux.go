package sandbox

import (
	"bytes"
	"os"
	"strconv"
	"strings"

	"github.com/secgossip/secgossip/internal/host/confine"
)

// process describes a live process, as /proc shows it.
type process struct {
	pid, parent, session int
	startTime            string // distinguishes processes that have the same pid one after another
}

// listProcesses returns all live processes that this process can see.
func listProcesses() (all []process) {
	entries, _ := confine.ListProcFolder("/proc") // without /proc, this process sees none
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry); err == nil {
			if p, ok := readProcess(pid); ok {
				all = append(all, p)
			}
		}
	}
	return all
}

// readProcess reads /proc/PID/stat. ok is false if the process has exited.
func readProcess(pid int) (p process, ok bool) {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	// The format is "PID (NAME) STATE PARENT GROUP SESSION ...", and NAME may contain any character.
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	const state, parent, session, startTime = 0, 1, 3, 19
	if len(fields) <= startTime || fields[state] == "Z" {
		return process{}, false
	}
	p = process{pid: pid, startTime: fields[startTime]}
	p.parent, _ = strconv.Atoi(fields[parent]) // the kernel prints numbers here
	p.session, _ = strconv.Atoi(fields[session])
	return p, true
}
