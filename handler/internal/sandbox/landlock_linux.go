package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/landlock-lsm/go-landlock/landlock"
	"golang.org/x/sys/unix"
)

const (
	// truncateLandlock is the first Landlock ABI that governs truncation (Linux 6.2).
	// With an older one, refuseTruncation does that by seccomp.
	truncateLandlock = 3
	// signalLandlock is the first ABI that keeps signals and abstract sockets inside
	// (Linux 6.12).
	signalLandlock = 6
)

// landlockABI is the Landlock ABI of this kernel; 0: none.
func landlockABI() int {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0
	}
	return int(version)
}

// landlockConfig handles the access rights of an ABI and none of a newer one, even if
// the kernel has it: a run that older means should confine must not depend on newer
// ones.
//
// It leaves the network alone: multipath TCP evades Landlock's rules for it.
func landlockConfig(abi int) landlock.Config {
	known := []landlock.Config{
		landlock.V1, landlock.V2, landlock.V3, landlock.V4, landlock.V5, landlock.V6, landlock.V7, landlock.V8,
	}
	config := known[min(abi, len(known))-1]
	config.HandledAccessNet = 0
	return config
}

// restrictFiles lets the program read and execute whatever its user may, except for
// private paths, and write only where that was granted.
func restrictFiles(spec *spec) error {
	if spec.Landlock == 0 {
		return nil
	}
	rules, opened, err := writeRules(spec)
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
		moreDirs, moreFiles := listReadableInRoot(root, spec.Private)
		dirs, files = append(dirs, moreDirs...), append(files, moreFiles...)
	}
	rules = append(rules,
		landlock.RODirs(dirs...).IgnoreIfMissing(),
		landlock.ROFiles(files...).IgnoreIfMissing(),
		landlock.RODirs(spec.Readable...),
		// The program may be in a private directory.
		landlock.ROFiles(fdPath(programFD)),
	)
	if err := landlockConfig(spec.Landlock).Restrict(rules...); err != nil {
		return fmt.Errorf("landlock: %w", err)
	}
	return nil
}

// writeRules allows writing. Keep the descriptors open until the rules are in force.
func writeRules(spec *spec) (rules []landlock.Rule, opened []int, err error) {
	// Shells open /dev/null for reading and writing at every turn.
	rules = []landlock.Rule{landlock.RWFiles("/dev/null"), directoryRule(spec.Work, spec.Landlock)}
	for _, path := range spec.Writable {
		fd, err := openWritable(path)
		if err != nil {
			return nil, opened, fmt.Errorf("writable path: %w", err)
		}
		opened = append(opened, fd)
		var stat unix.Stat_t
		if err := unix.Fstat(fd, &stat); err != nil {
			return nil, opened, fmt.Errorf("writable path %q: %w", path, err)
		}
		// By descriptor, so that the rule applies to what openWritable has checked.
		if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
			rules = append(rules, directoryRule(fdPath(fd), spec.Landlock))
		} else {
			rules = append(rules, landlock.RWFiles(fdPath(fd)))
		}
	}
	return rules, opened, nil
}

// directoryRule allows everything in a directory, including moves between its
// subdirectories if the kernel can allow that.
func directoryRule(path string, abi int) landlock.Rule {
	rule := landlock.RWDirs(path)
	if abi >= 2 {
		rule = rule.WithRefer()
	}
	return rule
}

// listReadableInRoot is readable for a root that may be a file, or missing.
func listReadableInRoot(root string, private []string) (dirs, files []string) {
	info, err := os.Stat(root)
	switch {
	case err != nil:
		return nil, nil
	case !info.IsDir():
		return nil, []string{root}
	}
	return listReadable(root, private)
}

// listReadable lists what may be read below dir, which leaves out everything private.
// Landlock has no rules that deny, so a private path is excluded by allowing all of its
// neighbours, and the neighbours of the directories above it. A program that is already
// running cannot read what is created there later.
func listReadable(dir string, private []string) (dirs, files []string) {
	if !containsAny(dir, private) {
		return []string{dir}, nil
	}
	for _, path := range private {
		if path == dir {
			return nil, nil
		}
	}
	// This user can read nothing in a directory that it cannot enter. One that it can enter
	// but not list is left out as well.
	entries, err := os.ReadDir(dir)
	if err != nil || unix.Access(dir, unix.X_OK) != nil {
		return nil, nil
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		switch {
		case entry.Type()&os.ModeSymlink != 0: // The rules for a link's target apply.
		case entry.IsDir():
			moreDirs, moreFiles := listReadable(path, private)
			dirs = append(dirs, moreDirs...)
			files = append(files, moreFiles...)
		case slices.Contains(private, path): // a file by itself
		default:
			files = append(files, path)
		}
	}
	return dirs, files
}
