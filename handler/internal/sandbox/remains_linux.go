package sandbox

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

const (
	// lingerTime is how long the last processes of a run may take to end by themselves: a
	// `tee` to which a script has sent its own output does so when the script has ended.
	lingerTime = 100 * time.Millisecond
	// maxRemains is how many names of either kind are reported.
	maxRemains = 5
	// maxRemainName is how long a reported name may be, in bytes. As JSON one byte takes up to
	// six, and all of it must fit into maxStatus.
	maxRemainName = 48
)

// awaitChildren waits until this process has no children, for lingerTime at most. It
// reports whether some are left.
func awaitChildren() (left bool) {
	for end := time.Now().Add(lingerTime); ; {
		reaped, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		switch {
		case err == unix.ECHILD:
			return false
		case reaped > 0, err == unix.EINTR:
		case time.Now().After(end):
			return true
		default:
			time.Sleep(time.Millisecond)
		}
	}
}

// awaitSession waits until no process but its leader is left in a session, for lingerTime at
// most. It returns the names of those that are.
func awaitSession(leader int) (names []string) {
	for end := time.Now().Add(lingerTime); ; time.Sleep(10 * time.Millisecond) {
		names = processNames(func(pid, session int) bool { return session == leader && pid != leader })
		if len(names) == 0 || time.Now().After(end) {
			return names
		}
	}
}

// processNames returns the names of the first processes in /proc that are wanted and still
// run: what they were started as, without arguments, which may be secret.
func processNames(wanted func(pid, session int) bool) (names []string) {
	folder, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer folder.Close()
	entries, _ := folder.Readdirnames(-1)
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry)
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry + "/stat")
		// PID (NAME) STATE PARENT GROUP SESSION ..., and the name may hold anything.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) < 4 || fields[0] == "Z" {
			continue // It has ended.
		}
		if session, err := strconv.Atoi(fields[3]); err != nil || !wanted(pid, session) {
			continue
		}
		line, _ := os.ReadFile("/proc/" + entry + "/cmdline")
		name, _, _ := strings.Cut(string(line), "\x00")
		if names = append(names, truncateName(filepath.Base(name))); len(names) == maxRemains {
			break
		}
	}
	return names
}

// filesIn returns the first names in a folder.
func filesIn(path string) (names []string) {
	folder, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer folder.Close()
	names, _ = folder.Readdirnames(maxRemains)
	for i, name := range names {
		names[i] = truncateName(name)
	}
	return names
}

// isFull reports whether a file system has no room for more data or files.
func isFull(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && (fs.Bavail == 0 || fs.Ffree == 0)
}

// truncateName keeps whole characters.
func truncateName(name string) string {
	end := min(len(name), maxRemainName)
	for end > 0 && end < len(name) && !utf8.RuneStart(name[end]) {
		end--
	}
	return name[:end]
}
