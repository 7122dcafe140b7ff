package sandbox

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// writablePaths returns the writable paths for a new run, without symlinks. A link such as `current` may lead to
// another release each time. The agent resolves the links, because a user namespace may hide their owners from the
// shim.
func (c *Confinement) writablePaths() ([]string, error) {
	paths := slices.Clone(c.allowedWritePaths)
	for i, path := range paths {
		if !slices.Contains(c.linkedPaths, path) {
			continue // any access could block the agent, if a network file system has lost its server
		}
		physical, err := resolveRootOwnedLinks(path)
		if err == nil {
			err = c.checkOverlap(path, physical)
		}
		if err != nil {
			return nil, err
		}
		paths[i] = physical
	}
	return paths, nil
}

// checkOverlap returns an error if physical, the target of a writable path, overlaps a private path. It also
// refuses a path that contains the scratch directories, because a run could then change the files of other runs.
func (c *Confinement) checkOverlap(path, physical string) error {
	for _, private := range c.privatePaths {
		if IsPathWithin(physical, private) || IsPathWithin(private, physical) {
			return fmt.Errorf("writable path %q overlaps %q, which belongs to the agent alone", path, private)
		}
	}
	if IsPathWithin(c.scratchRoot, physical) && !c.isReduced {
		subfolder := filepath.Join(physical, "handlers")
		return problem.WithFix(fmt.Errorf("writable path %q contains the temporary folders of all runs", path),
			"name a file or a subfolder instead, such as {}. To create that folder, run {}", shell.Quote(subfolder),
			problem.Here("install -d -o {1} {2}", c.account.uid, subfolder))
	}
	return nil
}

// containsScratchRoot reports whether the scratch directories of runs lie within a folder.
func (c *Confinement) containsScratchRoot(folder string) bool {
	return IsPathWithin(c.scratchRoot, Resolve(folder))
}

// suggestCreation returns the commands that create a writable path as a file or a folder. The likelier kind is first.
func (c *Confinement) suggestCreation(path string) problem.Fix {
	owner := fmt.Sprint(c.account.uid)
	if c.account.uid == 0 { // no handler runs as root, so its user is missing too
		owner = "USER"
	}
	if FindVolatileFolder(path) != "" {
		return problem.Do("{}. {}", suggestInstall(path, owner), AdviseTmpfiles(path, owner))
	}
	return suggestInstall(path, owner)
}

func suggestInstall(path, owner string) problem.Fix {
	folder := problem.Here("install -d -o {1} {2}", owner, path)
	file := problem.Here("install -D -m 644 -o {1} /dev/null {2}", owner, path)
	if extension := filepath.Ext(path); extension == "" || extension == ".d" || extension == filepath.Base(path) {
		return problem.Do("run {} for a folder, or {} for a file", folder, file)
	}
	return problem.Do("run {} for a file, or {} for a folder", file, folder)
}

// resolveRootOwnedLinks returns a writable path without symlinks. The path need not exist.
//
// Threat L07: it refuses a link that a user other than root could replace. The shim opens the result with openWritable,
// which refuses links that were added in the meantime.
func resolveRootOwnedLinks(path string) (string, error) {
	physical, pending := "/", strings.Split(path, "/")
	for links := 0; len(pending) > 0; {
		next := filepath.Join(physical, pending[0])
		pending = pending[1:]
		if info, err := os.Lstat(next); err != nil || info.Mode()&fs.ModeSymlink == 0 {
			physical = next
			continue
		}
		if !isRootOnlyFolder(physical) {
			target, err := filepath.EvalSymlinks(path)
			if err != nil {
				target = "the path without symlinks"
			}
			return "", problem.WithFix(fmt.Errorf(
				"writable path %q goes through the symlink %q, which a user other than root could redirect", path,
				next),
				"name {}, or a folder that contains the link and its target", target)
		}
		target, err := os.Readlink(next)
		if err != nil {
			return "", fmt.Errorf("writable path: %w", err)
		}
		links++
		if links > maxLinks {
			return "", fmt.Errorf("writable path %q: too many symlinks", path)
		}
		if filepath.IsAbs(target) {
			physical = "/"
		}
		pending = append(strings.Split(target, "/"), pending...)
	}
	return physical, nil
}

// isRootOnlyFolder reports whether only root can replace the folder or change its entries. The sticky bit is not
// enough, because a user could move a root-owned link into such a folder.
func isRootOnlyFolder(path string) bool {
	found, err := openTrustedPath(path, 0)
	if err != nil {
		return false
	}
	unix.Close(found.fd)
	return found.stat.Mode&0o022 == 0
}
