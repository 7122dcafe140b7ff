package sandbox

import (
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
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
