package sandbox

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// scratch is the temporary directory of one run:
//
//	secgossip-run-123/         owned by the agent; the program may traverse it
//	secgossip-run-123/work     owned by the program: working directory, HOME, TMPDIR
//	secgossip-run-123/program  owned by the agent; the program may read it
type scratch struct {
	top, work, program string
	script             string // the copy in program, or empty
	account            account
	lock               *os.File // flock on the top directory, which protects it from sweep
}

// scratchNamePrefix is the prefix of every scratch directory.
const scratchNamePrefix = "secgossip-run-"

// scratchRemovalTimeout limits the time to remove one scratch directory, because a program can leave very many files.
const scratchRemovalTimeout = 10 * time.Second

func newScratch(root string, user account) (*scratch, error) {
	top, err := os.MkdirTemp(root, scratchNamePrefix)
	if err != nil {
		return nil, fmt.Errorf("scratch directory: %w", err)
	}
	s := &scratch{top: top, work: filepath.Join(top, "work"), program: filepath.Join(top, "program"), account: user}
	if s.lock, err = lockFolder(unix.AT_FDCWD, top); err == nil {
		err = s.makeScratchFolders()
	}
	if err != nil {
		_ = s.remove() // report the original error
		return nil, fmt.Errorf("scratch directory: %w", err)
	}
	return s, nil
}

func (s *scratch) makeScratchFolders() error {
	if err := os.Mkdir(s.work, 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(s.program, 0o700); err != nil {
		return err
	}
	if !s.account.isOtherUser {
		return nil
	}
	if err := os.Lchown(s.work, s.account.uid, s.account.gid); err != nil {
		return err
	}
	if err := os.Lchown(s.program, -1, s.account.gid); err != nil {
		return err
	}
	// Use Chmod, because the agent's umask restricts the mode of Mkdir.
	if err := os.Chmod(s.program, 0o750); err != nil {
		return err
	}
	return os.Chmod(s.top, 0o711)
}

const (
	// maxScript is the maximum size of a script, in bytes, because each run copies the script. Archives with
	// a #! line, such as zipapps, can be much larger than usual scripts.
	maxScript = 16 << 20
	// maxSiblings is the maximum number of entries in a script's directory for linkSiblings. A larger
	// directory, such as /usr/bin, does not belong to the script.
	maxSiblings = 256
)

// stageArguments returns the initial arguments of the run. For a script, it also creates the copy that the
// interpreter reads. See the type program.
func (s *scratch) stageArguments(p *program, shown string) ([]string, error) {
	if p.shebang == nil {
		return []string{shown}, nil
	}
	script := filepath.Join(s.program, filepath.Base(p.path))
	if err := s.copyScript(p.file, script); err != nil {
		return nil, fmt.Errorf("copying the script: %w", err)
	}
	s.linkSiblings(p.path)
	return p.shebang.arguments(script), nil
}

func (s *scratch) copyScript(from *os.File, to string) error {
	copied, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer copied.Close()
	n, err := io.Copy(copied, io.NewSectionReader(from, 0, maxScript+1))
	if err != nil {
		return err
	}
	if n > maxScript {
		return fmt.Errorf("it is larger than %d bytes", maxScript)
	}
	if s.account.isOtherUser {
		if err := copied.Chown(-1, s.account.gid); err != nil {
			return err
		}
	}
	s.script = to
	return nil
}

// revealScript lets the program's user read the copy of a script.
//
// Threat L02: the shim must have checked that this user may read the original. Other handlers may have the same user.
func (s *scratch) revealScript() error {
	if s.script == "" {
		return nil
	}
	return os.Chmod(s.script, 0o550)
}

// linkSiblings links the other files of a script's directory next to its copy, so that the script finds them
// through $0. It links only files that just root and the agent can write to. Otherwise an attacker could
// plant a file in a shared directory.
func (s *scratch) linkSiblings(script string) {
	dir := filepath.Dir(script)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > maxSiblings {
		return // the script runs without the links
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		found, err := openTrustedPath(path, os.Geteuid())
		if err != nil {
			continue
		}
		unix.Close(found.fd)
		// This fails for the script itself, because its copy already has that name.
		_ = os.Symlink(path, filepath.Join(s.program, entry.Name()))
	}
}

func (s *scratch) remove() error {
	err := removeTree(s.top, time.Now().Add(scratchRemovalTimeout))
	s.lock.Close() // safe if lock is nil
	return err
}

// lockFolder opens and locks a folder. It fails if another process holds the lock. Tools that clean /tmp by
// age also skip locked folders.
func lockFolder(dir int, name string) (*os.File, error) {
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// sweepAge is the minimum age at which an unlocked scratch directory is removed. A newer directory may not be
// locked yet.
const sweepAge = time.Minute

// Sweep removes the scratch directories that killed agents have left.
func (c *Confinement) Sweep() { c.sweep(sweepAge) }

// sweep removes the unlocked scratch directories of at least this age. It skips directories of other users,
// who can create any name in a folder such as /tmp.
func (c *Confinement) sweep(age time.Duration) {
	root, err := os.Open(c.scratchRoot)
	if err != nil {
		return
	}
	defer root.Close()
	deadline := time.Now().Add(scratchRemovalTimeout)
	for time.Now().Before(deadline) {
		names, err := root.Readdirnames(readBatchSize)
		for _, name := range names {
			if strings.HasPrefix(name, scratchNamePrefix) && time.Now().Before(deadline) {
				c.sweepOne(int(root.Fd()), name, age, deadline)
			}
		}
		if err != nil {
			return
		}
	}
}

func (c *Confinement) sweepOne(root int, name string, age time.Duration, deadline time.Time) {
	var stat unix.Stat_t
	err := unix.Fstatat(root, name, &stat, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil || int(stat.Uid) != c.agentUID || time.Since(time.Unix(stat.Ctim.Unix())) < age {
		return
	}
	lock, err := lockFolder(root, name)
	if err != nil {
		return // a running agent holds the lock
	}
	defer lock.Close()
	if err := removeTree(filepath.Join(c.scratchRoot, name), deadline); err != nil {
		c.logger.Warn("cannot remove the temporary folder of an earlier agent", "err", err)
	}
}

// removeTree removes a directory whose content an untrusted program has created.
//
// Threat L08: os.RemoveAll holds one descriptor per directory level. A program that nests thousands of
// directories could use up the agent's descriptors. removeTree instead moves nested directories to the top
// and empties them there, so that it needs only three descriptors.
func removeTree(path string, deadline time.Time) error {
	top, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("removing %q: %w", path, err)
	}
	f := treeRemover{top: os.NewFile(uintptr(top), path), deadline: deadline}
	defer f.top.Close()
	if err := f.emptyFolder(f.top); err != nil {
		return fmt.Errorf("removing %q: %w", path, err)
	}
	return os.Remove(path)
}

type treeRemover struct {
	top        *os.File
	movedCount int
	deadline   time.Time
}

// readBatchSize is the number of directory entries that are read at a time, so that a huge directory cannot
// fill the memory.
const readBatchSize = 512

// emptyFolder removes everything in dir, including the directories that are moved there meanwhile.
func (r *treeRemover) emptyFolder(dir *os.File) error {
	for {
		if _, err := dir.Seek(0, io.SeekStart); err != nil {
			return err
		}
		names, err := dir.Readdirnames(readBatchSize)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := r.removeEntry(dir, name); err != nil {
				return err
			}
		}
	}
}

// removeEntry removes one entry of dir. If the entry is a directory below the top level, removeEntry moves it
// to the top instead.
func (r *treeRemover) removeEntry(dir *os.File, name string) error {
	if time.Now().After(r.deadline) {
		return os.ErrDeadlineExceeded
	}
	err := unix.Unlinkat(int(dir.Fd()), name, 0)
	if err == nil || err == unix.ENOENT {
		return nil
	}
	if err != unix.EISDIR {
		return err
	}
	if dir != r.top {
		// A directory must be writable to be moved, because the move changes its ".." entry.
		if err := regainAccess(dir, name); err != nil {
			return err
		}
		r.movedCount++
		return unix.Renameat(int(dir.Fd()), name, int(r.top.Fd()), fmt.Sprintf(".moved-%d", r.movedCount))
	}
	if unix.Unlinkat(int(dir.Fd()), name, unix.AT_REMOVEDIR) == nil {
		return nil
	}
	return r.removeFolder(name)
}

func (r *treeRemover) removeFolder(name string) error {
	if err := regainAccess(r.top, name); err != nil {
		return err
	}
	fd, err := unix.Openat(int(r.top.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	folder := os.NewFile(uintptr(fd), name)
	defer folder.Close()
	if err := r.emptyFolder(folder); err != nil {
		return err
	}
	return unix.Unlinkat(int(r.top.Fd()), name, unix.AT_REMOVEDIR)
}

// regainAccess sets the mode of a directory to 0700. The program may have removed all permissions, which also
// locks out an agent of the same user. The descriptor ensures that no symlink is followed.
func regainAccess(dir *os.File, name string) error {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Chmod(fdPath(fd), 0o700)
}
