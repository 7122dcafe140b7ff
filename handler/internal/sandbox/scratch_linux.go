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

// scratch is the directory of one run.
//
//	secgossip-run-123/         the agent's; the program may pass through it
//	secgossip-run-123/work     the program's: working directory, HOME, TMPDIR
//	secgossip-run-123/program  the agent's; the program may read it
type scratch struct {
	top, work, program string
	account            account
	lock               *os.File // the top directory, locked while the agent lives: see sweep
	stat               unix.Stat_t
}

// scratchName is the prefix of every scratch directory.
const scratchName = "secgossip-run-"

// removalTime limits the removal of one scratch directory, in which a program can leave
// a great many files.
const removalTime = 10 * time.Second

func newScratch(root string, who account) (*scratch, error) {
	top, err := os.MkdirTemp(root, scratchName)
	if err != nil {
		return nil, fmt.Errorf("scratch directory: %w", err)
	}
	s := &scratch{top: top, work: filepath.Join(top, "work"), program: filepath.Join(top, "program"), account: who}
	if s.lock, err = lockFolder(unix.AT_FDCWD, top); err == nil {
		err = s.makeScratchFolders()
	}
	if err != nil {
		_ = s.remove() // The first error matters more.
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
	if err := unix.Lstat(s.work, &s.stat); err != nil {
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
	// The agent's umask applied to Mkdir, but not to Chmod.
	if err := os.Chmod(s.program, 0o750); err != nil {
		return err
	}
	return os.Chmod(s.top, 0o711)
}

const (
	// maxScript limits the copy that is made for each run. Scripts have a few KiB, but
	// archives that begin with #! (zipapps) can be larger.
	maxScript = 16 << 20
	// maxSiblings limits the files beside a script that are linked beside its copy. A
	// directory with more files, such as /usr/bin, is not the script's own.
	maxSiblings = 256
)

// stageArguments returns the arguments that the run starts with. For a script it also makes the
// copy that the interpreter reads (see program).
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

// inputFileName is the name of Run.File. No script is called that.
const inputFileName = ".handed"

// writeInputFile writes what the program may read to a file, and returns its path; empty for nil. Who may
// read it the folder decides.
func (s *scratch) writeInputFile(text []byte) (path string, err error) {
	if text == nil {
		return "", nil
	}
	path = filepath.Join(s.program, inputFileName)
	if err = os.WriteFile(path, text, 0o400); err == nil {
		err = os.Chmod(path, 0o444) // The agent's umask applied so far.
	}
	if err != nil {
		return "", fmt.Errorf("file for the program: %w", err)
	}
	return path, nil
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
	return copied.Chmod(0o550)
}

// linkSiblings links the files beside a script, so that the script finds its own parts
// through $0. Only files that nobody but root and the agent can write to are linked:
// otherwise somebody could plant a file that a script looks for in a shared directory.
func (s *scratch) linkSiblings(script string) {
	dir := filepath.Dir(script)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > maxSiblings {
		return // The script runs without the links.
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		found, err := walk(path, os.Geteuid())
		if err != nil {
			continue
		}
		unix.Close(found.fd)
		// This fails for the script itself, whose copy has that name already.
		_ = os.Symlink(path, filepath.Join(s.program, entry.Name()))
	}
}

func (s *scratch) remove() error {
	err := removeTree(s.top, time.Now().Add(removalTime))
	s.lock.Close() // It may be nil.
	return err
}

// isUntouched reports whether the working directory is still the same, and empty.
func (s *scratch) isUntouched() bool {
	fd, err := unix.Open(s.work, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	folder := os.NewFile(uintptr(fd), s.work)
	defer folder.Close()
	var now unix.Stat_t
	if err := unix.Fstat(fd, &now); err != nil || now.Ino != s.stat.Ino || now.Dev != s.stat.Dev {
		return false
	}
	names, err := folder.Readdirnames(1)
	return err == io.EOF && len(names) == 0
}

// lockFolder opens and locks a folder, unless another process has locked it. Tools that
// clean up /tmp by age skip locked folders too.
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

// sweepAge is how old an unlocked scratch directory must be before it counts as left
// over. A new one may not be locked yet.
const sweepAge = time.Minute

// Sweep removes scratch directories that killed agents have left behind.
func (c *Confinement) Sweep() { c.sweep(sweepAge) }

// sweep removes left-over scratch directories of at least that age. It touches only
// those that this user owns: in a folder such as /tmp other users may create any name.
func (c *Confinement) sweep(age time.Duration) {
	root, err := os.Open(c.scratchRoot)
	if err != nil {
		return
	}
	defer root.Close()
	deadline := time.Now().Add(removalTime)
	for time.Now().Before(deadline) {
		names, err := root.Readdirnames(readBatchSize)
		for _, name := range names {
			if strings.HasPrefix(name, scratchName) && time.Now().Before(deadline) {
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
		return // Its agent is running.
	}
	defer lock.Close()
	if err := removeTree(filepath.Join(c.scratchRoot, name), deadline); err != nil {
		c.logger.Warn("temporary folder of an earlier agent left behind", "err", err)
	}
}

// removeTree removes a directory that a program has filled.
//
// Threat L08: os.RemoveAll holds a descriptor for each level of a tree. A program that
// nests some thousand directories would leave the agent without descriptors for its
// sockets during the removal. Here nested directories are moved to the top first and
// emptied there, so that three descriptors are enough for any tree.
func removeTree(path string, deadline time.Time) error {
	top, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("removing %q: %w", path, err)
	}
	f := flattener{top: os.NewFile(uintptr(top), path), deadline: deadline}
	defer f.top.Close()
	if err := f.emptyFolder(); err != nil {
		return fmt.Errorf("removing %q: %w", path, err)
	}
	return os.Remove(path)
}

type flattener struct {
	top      *os.File
	moved    int
	deadline time.Time
}

// readBatchSize is how many names are read at a time, so that a directory of a million files
// does not fill the memory.
const readBatchSize = 512

// emptyFolder removes everything in the top directory, including the directories that are
// moved there meanwhile.
func (f *flattener) emptyFolder() error {
	for {
		names, err := readNames(f.top)
		if err != nil || len(names) == 0 {
			return err
		}
		for _, name := range names {
			if err := f.removeEntry(f.top, name); err != nil {
				return err
			}
		}
	}
}

// removeEntry removes one entry of dir. The contents of a directory are removed or moved
// to the top first.
func (f *flattener) removeEntry(dir *os.File, name string) error {
	if time.Now().After(f.deadline) {
		return os.ErrDeadlineExceeded
	}
	err := unix.Unlinkat(int(dir.Fd()), name, 0)
	if err == nil || err == unix.ENOENT {
		return nil
	}
	if err != unix.EISDIR {
		return err
	}
	if dir != f.top {
		// Moving a directory changes its "..", for which it must be writable.
		if err := regainAccess(dir, name); err != nil {
			return err
		}
		f.moved++
		return unix.Renameat(int(dir.Fd()), name, int(f.top.Fd()), fmt.Sprintf(".moved-%d", f.moved))
	}
	if unix.Unlinkat(int(dir.Fd()), name, unix.AT_REMOVEDIR) == nil {
		return nil
	}
	return f.removeFolder(name)
}

func (f *flattener) removeFolder(name string) error {
	if err := regainAccess(f.top, name); err != nil {
		return err
	}
	fd, err := unix.Openat(int(f.top.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	folder := os.NewFile(uintptr(fd), name)
	defer folder.Close()
	for {
		names, err := readNames(folder)
		if err != nil {
			return err
		}
		if len(names) == 0 {
			return unix.Unlinkat(int(f.top.Fd()), name, unix.AT_REMOVEDIR)
		}
		for _, inside := range names {
			if err := f.removeEntry(folder, inside); err != nil {
				return err
			}
		}
	}
}

// regainAccess gives the agent access to a directory. The program may have removed all rights,
// which also locks out an agent that runs as the same user. The descriptor ensures that
// nothing but this directory is changed.
func regainAccess(dir *os.File, name string) error {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Chmod(fdPath(fd), 0o700)
}

// readNames reads the first names in a directory.
func readNames(dir *os.File) ([]string, error) {
	if _, err := dir.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	names, err := dir.Readdirnames(readBatchSize)
	if err == io.EOF {
		err = nil
	}
	return names, err
}
