package handler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/pattern"
)

// Many scripts go on after a refusal and exit with 0. Notes say what did not come about in a run, each with what would
// allow it. They come from what the sandbox has seen, and from the paths in the program's own complaints. A refusal
// that the program does not report leaves no trace. undone reports whether work was refused or ended: files that a run
// leaves in its temporary folder are mostly meant to go.
func collectNotes(r sandbox.Result) (notes []string, undone bool) {
	for _, path := range refusedPaths(r.Stderr) {
		notes = append(notes, fmt.Sprintf("refused: %q; to write there, name it or its folder in writable (handler-writable), "+
			"and let it belong to the handler's user; to read or run it, let its mode allow that to this user", path))
	}
	if hasRefusalWithoutPath(r.Stderr) {
		notes = append(notes, "refused: a file that the program does not name by its whole path; to write there, name its folder in writable (handler-writable)")
	}
	if needsRoot().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: work as root; to have the agent do it, name the command in actions, and call `secgossip action NAME` in its place")
	}
	if hiddenProcess().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: signals to processes that the run did not start; to have the agent send them, name the command in actions, and call `secgossip action NAME` in its place")
	}
	if r.Offline || networkRefusal().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: the network; to allow it, set network: yes in its entry of handlers, or handler-network: yes for all")
	}
	for _, limit := range limits {
		if limit.isReached(r) {
			notes = append(notes, fmt.Sprintf("refused: more %s; to allow %s, set %s in its entry of handlers", limit.resource, limit.pronoun, limit.setting))
		}
	}
	if left := r.Remains.Processes; len(left) > 0 {
		notes = append(notes, fmt.Sprintf("ended with the run: %s, left in the background; a handler must wait for what it starts", quoteList(left)))
	}
	undone = len(notes) > 0
	if left := r.Remains.Files; len(left) > 0 {
		notes = append(notes, fmt.Sprintf("removed with the temporary folder: %s; what is to stay belongs into a path of writable (handler-writable)", quoteList(left)))
	}
	return notes, undone
}

func quoteList(names []string) string {
	var list []string
	for _, name := range names {
		list = append(list, fmt.Sprintf("%q", name))
	}
	return strings.Join(list, ", ")
}

var (
	refusal = pattern.New(`(?im)^.*(?:permission denied|read-only file system|operation not permitted|AccessDeniedException).*$`)
	// anyPath ends at what programs put around a path, so that one with a blank is cut short. Before it
	// is no part of a relative path.
	anyPath = pattern.New(`(?:^|[\s'"‘“(=:])(/[^\s:;,'"‘’“”()]+)`)
	// scriptLocation is where in a script its interpreter was, as shells, Ruby, Perl and PHP say it.
	scriptLocation = pattern.New(`^\S+: (?:line )?\d+: |^\S+:\d+:in [^:]*: | at \S+ line \d+.*$| in \S+ on line \d+.*$`)
	// bashSocketPath is what bash calls a path, and is none.
	bashSocketPath = pattern.New(`^/dev/(?:tcp|udp)/`)
)

// needsRoot matches what sudo, systemctl and many others say to users without rights.
var needsRoot = pattern.New(`(?im)no new privileges|interactive authentication required|failed to .*: access denied|effective uid is not 0|must be (?:run as )?root|are you root|^(?:password: )?su: `)

// hiddenProcess matches what kill and programs such as nginx say of a process that they cannot
// see, mostly that of a service.
var hiddenProcess = pattern.New(`(?i)no such process`)

// networkRefusal matches what programs say that list addresses or connections, which go on as if there
// were none, and what bash says of a connection.
var networkRefusal = pattern.New(`(?im)netlink socket: |^hostname: operation not permitted$|/dev/(?:tcp|udp)/.*(?:operation not permitted|permission denied)`)

// maxRefusedPaths is how many refused paths of a run are named.
const maxRefusedPaths = 5

// refusedPaths returns the paths that a program says it was refused. Programs name themselves
// first, and the path last. The script that says so is not what was refused.
func refusedPaths(stderr Output) (paths []string) {
	for _, line := range refusal().FindAll(stderr.Bytes(), -1) {
		named := anyPath().FindAllSubmatch(scriptLocation().ReplaceAll(line, nil), -1)
		if len(named) == 0 {
			continue
		}
		path := string(named[len(named)-1][1])
		if slices.Contains(paths, path) || bashSocketPath().MatchString(path) {
			continue
		}
		if paths = append(paths, path); len(paths) == maxRefusedPaths {
			break
		}
	}
	return paths
}

// hasRefusalWithoutPath reports whether a program was refused a file and does not say by its whole path which one.
func hasRefusalWithoutPath(stderr Output) bool {
	for _, line := range refusal().FindAll(stderr.Bytes(), -1) {
		if rest := scriptLocation().ReplaceAll(line, nil); len(rest) < len(line) && !anyPath().Match(rest) {
			return true
		}
	}
	return false
}
