package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/landlock-lsm/go-landlock/landlock"
	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/host/confine"
)

// restrictFiles applies the Landlock rules. The program may read and execute below spec.Roots, except for
// private paths. It may write only to its working directory, /dev/null and the writable paths. It also
// forbids new privileges, with or without Landlock.
func restrictFiles(spec *spec, private []string) error {
	if spec.Landlock == 0 {
		return confine.ForbidNewPrivileges()
	}
	rules, opened, err := rulesForWritablePaths(spec)
	defer func() {
		for _, fd := range opened {
			unix.Close(fd)
		}
	}()
	if err != nil {
		return err
	}
	var dirs, files []string
	for _, root := range spec.Roots {
		found, ok := openReadable(root, private)
		if !ok {
			continue
		}
		opened = append(opened, found.fd)
		moreDirs, moreFiles := listReadableInRoot(found, private)
		dirs, files = append(dirs, moreDirs...), append(files, moreFiles...)
	}
	return spec.policy().RestrictFiles(append(rules,
		landlock.RODirs(dirs...).IgnoreIfMissing(),
		landlock.ROFiles(files...).IgnoreIfMissing(),
		landlock.RODirs(spec.ReadablePaths...),
		// The program may be in a private directory.
		landlock.ROFiles(fdPath(programFD)),
	)...)
}

// rulesForWritablePaths returns the rules for the writable paths. The caller must keep the descriptors in opened open
// until the rules are applied.
func rulesForWritablePaths(spec *spec) (rules []landlock.Rule, opened []int, err error) {
	// Shell scripts often open /dev/null for reading and writing.
	rules = []landlock.Rule{landlock.RWFiles("/dev/null"), directoryRule(spec.Work, spec.Landlock)}
	for _, path := range spec.WritablePaths {
		found, err := openWritable(path)
		if err != nil {
			return nil, opened, fmt.Errorf("writable path: %w", err)
		}
		opened = append(opened, found.fd)
		// Use the descriptor, so that the rule applies to the file that openWritable has checked.
		if found.stat.Mode&unix.S_IFMT == unix.S_IFDIR {
			rules = append(rules, directoryRule(fdPath(found.fd), spec.Landlock))
		} else {
			rules = append(rules, landlock.RWFiles(fdPath(found.fd)))
		}
	}
	return rules, opened, nil
}

// directoryRule allows reading and writing in a directory. From ABI 2 on, it also allows moves between subdirectories.
func directoryRule(path string, abi int) landlock.Rule {
	rule := landlock.RWDirs(path)
	if abi >= 2 {
		rule = rule.WithRefer()
	}
	return rule
}

// openReadable opens a readable path and follows its symlinks. ok is false if the target is missing or private.
// Threat L07: a handler may have changed a link since checkReadable.
func openReadable(path string, private []string) (found pathHandle, ok bool) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return pathHandle{}, false
	}
	found.fd = fd
	found.path, err = os.Readlink(fdPath(found.fd))
	isPrivate := slices.ContainsFunc(private, func(dir string) bool { return IsPathWithin(found.path, dir) })
	if err != nil || isPrivate || unix.Fstat(found.fd, &found.stat) != nil {
		unix.Close(found.fd)
		return pathHandle{}, false
	}
	return found, true
}

// listReadableInRoot is like listReadable, but root may also be a file.
func listReadableInRoot(root pathHandle, private []string) (dirs, files []string) {
	switch {
	case root.stat.Mode&unix.S_IFMT != unix.S_IFDIR:
		return nil, []string{fdPath(root.fd)}
	case !isAboveAnyPath(root.path, private):
		return []string{fdPath(root.fd)}, nil
	}
	return listReadable(root.path, private)
}

// listReadable returns directories and files that together cover dir without the private paths. Landlock has
// no deny rules, so the result lists the siblings of each private path and of its parents. A running program
// therefore cannot read entries that are created there later.
func listReadable(dir string, private []string) (dirs, files []string) {
	if !isAboveAnyPath(dir, private) {
		return []string{dir}, nil
	}
	if slices.Contains(private, dir) {
		return nil, nil
	}
	// Skip a directory that this user cannot enter or list.
	entries, err := os.ReadDir(dir)
	if err != nil || unix.Access(dir, unix.X_OK) != nil {
		return nil, nil
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		switch {
		case entry.Type()&os.ModeSymlink != 0: // the rules for the link's target apply
		case entry.IsDir():
			moreDirs, moreFiles := listReadable(path, private)
			dirs = append(dirs, moreDirs...)
			files = append(files, moreFiles...)
		case slices.Contains(private, path): // a private file
		default:
			files = append(files, path)
		}
	}
	return dirs, files
}
