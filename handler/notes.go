package handler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/pattern"
)

// collectNotes returns notes about the work that the sandbox refused or discarded, each with a fix. Notes
// matter because many scripts continue after an error and exit with 0.
//
// The notes come from the sandbox's observations and from the program's standard error. Most refusals that
// the program does not print stay unnoticed. undone reports whether work was refused or killed. Files left in
// the temporary folder do not count, because they are usually disposable.
//
// omittedGroups returns the groups that the handler's user has and the run lacked.
func collectNotes(r sandbox.Result, omittedGroups func() []string) (notes []string, undone bool) {
	if mailRefusal().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: the mail queue, because set-gid and set-uid programs gain no rights; "+
			"to send mail, name the command in actions, and call `secgossip action NAME` in its place")
	}
	for _, path := range refusedPaths(r.Stderr) {
		if socketPath().MatchString(path) {
			notes = append(notes, fmt.Sprintf("refused: the socket %q; to connect, set user to a member of the socket's group, "+
				"and groups: yes (handler-user, handler-groups)", path))
			continue
		}
		notes = append(notes, fmt.Sprintf("refused: %q; to write there, name it or its folder in writable (handler-writable), "+
			"and let it belong to the handler's user; to read or run it, let its mode allow that to this user", path))
	}
	if hasRefusalWithoutPath(r.Stderr) {
		notes = append(notes, "refused: a file that the program does not name by its whole path; to write there, name its folder in writable (handler-writable)")
	}
	if refusal().Match(r.Stderr.Bytes()) {
		if groups := omittedGroups(); len(groups) > 0 {
			notes = append(notes, fmt.Sprintf("refused: the run lacks the groups of its user (%s); "+
				"to allow them, set groups: yes in its entry of handlers, or handler-groups: yes for all", quoteList(groups)))
		}
	}
	if foreignRepository().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: a repository of another user; to use it, give it to the handler's user with `chown -R`, or set user to its owner")
	}
	if needsRoot().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: work as root; to have the agent do it, name the command in actions, and call `secgossip action NAME` in its place")
	}
	if hiddenProcess().Match(r.Stderr.Bytes()) {
		notes = append(notes, "refused: signals to processes that the run did not start; to have the agent send them, name the command in actions, and call `secgossip action NAME` in its place")
	}
	if r.TriedNetwork || networkRefusal().Match(r.Stderr.Bytes()) {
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
	if missingCredentials().Match(r.Stderr.Bytes()) {
		notes = append(notes, "no credentials: if they are in the home of the handler's user, set home: yes in its entry of handlers, or handler-home: yes for all")
	}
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
	// anyPath matches an absolute path, but not the tail of a relative path. The match ends at a space, a
	// quote or punctuation, so a path with a space is truncated.
	anyPath = pattern.New(`(?:^|[\s'"‘“(=:])(/[^\s:;,'"‘’“”()]+)`)
	// scriptLocation matches the file name and line number that shells, Ruby, Perl and PHP add to an error.
	scriptLocation = pattern.New(`^\S+: (?:line )?\d+: |^\S+:\d+:in [^:]*: | at \S+ line \d+.*$| in \S+ on line \d+.*$`)
	// bashSocketPath matches the pseudo paths with which bash opens network connections.
	bashSocketPath = pattern.New(`^/dev/(?:tcp|udp)/`)
)

// needsRoot matches the errors that sudo, systemctl and similar programs print for unprivileged users.
var needsRoot = pattern.New(`(?im)no new privileges|interactive authentication required|failed to .*: access denied|effective uid is not 0|must be (?:run as )?root|are you root|^(?:password: )?su: `)

// mailRefusal matches the errors of Postfix, Exim and mail(1) that cannot write to their queue or temporary file.
var mailRefusal = pattern.New(`(?im)^(?:.* )?(?:postdrop|sendmail|exim4?|mailx?): .*(?:permission denied|read-only file system|operation not permitted)|(?:create|open) spool file .*permission denied`)

// foreignRepository matches the error of Git for a repository that belongs to another user.
var foreignRepository = pattern.New(`detected dubious ownership|unsafe repository`)

// missingCredentials matches the errors of Git, Docker, npm and the AWS client that have found no settings in HOME.
var missingCredentials = pattern.New(`(?i)could not read Username|identity unknown|no basic auth credentials|may require 'docker login'|\bENEEDAUTH\b|unable to locate credentials`)

// socketPath matches the usual names of Unix sockets.
var socketPath = pattern.New(`(?:\.sock(?:et)?|[/-]sock(?:et)?)$`)

// hiddenProcess matches the error that kill or nginx prints for a process outside the sandbox, usually a
// service.
var hiddenProcess = pattern.New(`(?i)no such process`)

// networkRefusal matches the errors of programs that list addresses or connections, and of bash for a refused
// connection. Such programs often continue as if the list were empty.
var networkRefusal = pattern.New(`(?im)netlink socket: |^hostname: operation not permitted$|/dev/(?:tcp|udp)/.*(?:operation not permitted|permission denied)`)

// maxRefusedPaths is the maximum number of refused paths in the notes of one run.
const maxRefusedPaths = 5

// refusedPaths returns the paths in the permission errors on stderr. It takes the last path of each line,
// because programs print their own name first. It skips the location of the script.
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

// hasRefusalWithoutPath reports whether a script printed a permission error that contains no absolute path
// except the script's own location.
func hasRefusalWithoutPath(stderr Output) bool {
	for _, line := range refusal().FindAll(stderr.Bytes(), -1) {
		if rest := scriptLocation().ReplaceAll(line, nil); len(rest) < len(line) && !anyPath().Match(rest) {
			return true
		}
	}
	return false
}
