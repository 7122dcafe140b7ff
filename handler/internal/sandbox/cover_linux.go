package sandbox

import (
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// coverClosedFolders mounts an empty, read-only file system over each closed folder that contains a private path. A
// folder is closed if the user of the run cannot enter it, like the home of an agent that is root. The function returns
// the private paths that are not covered.
//
// Landlock excludes a path only by one rule for each neighbour of the path and of the folders above it. A home in /etc
// needs hundreds of rules. A covered path needs none, and stays hidden if its folder is renamed or gets another mode.
//
// The caller needs CAP_SYS_ADMIN in a mount namespace of its own.
func coverClosedFolders(spec *spec) (uncovered []string) {
	if spec.Landlock == 0 || !spec.hasPIDNamespace() {
		// Without Landlock, the tree hides private paths. Without its own /proc, a run sees the roots of other
		// processes.
		return spec.PrivatePaths
	}
	var covers []string
	for _, path := range spec.PrivatePaths {
		if slices.ContainsFunc(covers, func(cover string) bool { return IsPathWithin(path, cover) }) {
			continue
		}
		const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_RDONLY
		folder := closedFolderAbove(path)
		// If the host refuses the mount, Landlock excludes the path.
		if folder != "" && unix.Mount("private", folder, "tmpfs", flags, "size=4k,nr_inodes=2,mode=0") == nil {
			covers = append(covers, folder)
		} else {
			uncovered = append(uncovered, path)
		}
	}
	return uncovered
}

// closedFolderAbove returns the first folder on the way to path that this user cannot enter, or an empty string. The
// user cannot name a later folder as a mount point. The result is never path itself, because commands replace private
// folders while handlers run, and a replacement would have no cover.
func closedFolderAbove(path string) string {
	folder := ""
	for name := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		if folder != "" && unix.Access(folder, unix.X_OK) == unix.EACCES {
			return folder
		}
		folder += "/" + name
	}
	return ""
}
