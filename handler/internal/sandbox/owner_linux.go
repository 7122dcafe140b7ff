package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// foreignPath is a file or folder that belongs to neither root nor the program's user, but usually to a service.
type foreignPath struct {
	Writable string // the writable path that is or contains Path
	Path     string
	Owner    string
}

// findForeignPaths returns the first foreignPath for each writable path. The agent looks them up, because a user
// namespace hides their owners from the shim.
func (c *Confinement) findForeignPaths(writable []string) (found []foreignPath) {
	for _, top := range writable {
		for _, path := range listPathsOfChown(top) {
			var stat unix.Stat_t
			if unix.Lstat(path, &stat) != nil || stat.Uid == 0 {
				continue
			}
			if uid := int(stat.Uid); uid != c.account.uid {
				found = append(found, foreignPath{Writable: top, Path: path, Owner: UserName(strconv.Itoa(uid))})
				break
			}
		}
	}
	return found
}

// findFilledFolders returns the writable paths that are folders with entries. The shim may be unable to read them.
func findFilledFolders(writable []string) []string {
	return slices.DeleteFunc(slices.Clone(writable), func(path string) bool { return len(listPathsOfChown(path)) == 1 })
}

// listPathsOfChown returns the first paths that `chown -R` would change: top, and up to readBatchSize of its entries.
func listPathsOfChown(top string) []string {
	paths := []string{top}
	folder, err := os.OpenFile(top, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return paths
	}
	defer folder.Close()
	names, _ := folder.Readdirnames(readBatchSize) // the entries only improve a hint
	for _, name := range names {
		paths = append(paths, filepath.Join(top, name))
	}
	return paths
}

// suggestOwner returns the fix for a writable path with files of another user. A chown would lock that user out.
func (s *spec) suggestOwner(writable string) (fix problem.Fix, ok bool) {
	for _, found := range s.ForeignPaths {
		if found.Writable != writable {
			continue
		}
		path := strconv.Quote(found.Path)
		switch {
		case !s.IsOtherUser:
			return problem.Do("{} belongs to another user; start the agent as root, and set user: {} in the "+
				"handler's entry", path, found.Owner), true
		case found.Path != writable:
			return problem.Do("name only the file or folder that the handler needs, and run the handler as its "+
				"owner. For {}, set user: {} in the handler's entry", path, found.Owner), true
		}
		return problem.Do("run the handler as the owner of that path: set user: {} in its entry", found.Owner), true
	}
	return problem.Fix{}, false
}

// newOwnerError returns the *UnsafeError for a part of a path that belongs to another user. It advises chown only in
// the agent's own folders. Any other path may belong to an application, which a chown would lock out.
func newOwnerError(path string, owner, agentUID int) error {
	err := &UnsafeError{Part: path, Problem: fmt.Sprintf("belongs to uid %d, who could replace it", owner)}
	for _, folder := range []string{path, filepath.Dir(path)} {
		if name := filepath.Base(folder); name == "handlers" || name == "signers" {
			err.Fix = fmt.Sprintf("chown -h %d %s", agentUID, shell.Quote(path))
			return err
		}
	}
	return problem.WithFix(err, "use a copy in a folder that only root can change. "+
		"If the file is a program of an application, run it in an action whose `user` is its owner")
}

// suggestForPathOfRoot returns the fix for a writable path that the program's user cannot write. A folder with files,
// such as /etc/nginx, must keep its owner, because root trusts these files.
func (s *spec) suggestForPathOfRoot(path string) problem.Fix {
	if slices.Contains(s.FilledFolders, path) {
		return problem.Do("keep the owner of this folder, and name only a file or a new subfolder that belongs to " +
			"the handler. If the job needs no payload, it can be an action instead")
	}
	return problem.Do("name only the file or folder that belongs to the handler. If this is that path, run {}",
		problem.Here("chown -R {1} {2}", s.UID, path))
}
