package sandbox

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
)

// program is an open executable or script that has passed all checks.
//
// Threat L06: the checked file runs, even if an attacker replaces its path in the meantime. An ELF file is
// executed through its descriptor. A script cannot be, because its interpreter opens it by path, and a
// /proc/self/fd path would leave an extra descriptor open in the program. The interpreter is therefore
// executed through its descriptor and reads a copy of the script that only the agent can modify, see
// scratch.stageArguments. Checking the original again would preserve $0, but the path could still change
// while the interpreter starts.
type program struct {
	file *os.File // open for reading
	path string   // absolute and without symlinks

	// For a script, the #! line and its interpreter. Both are nil for an ELF file.
	shebang     *shebang
	interpreter *program
}

// Check returns an error if an agent with uid agentUID must not run the program at path. The program must
// exist, be executable, and be an ELF file or a script. If other users can write to the program or to a
// directory above it, the error is an *UnsafeError. The same checks apply to the interpreter of a script.
func Check(path string, agentUID int) error {
	if !filepath.IsAbs(path) { // Abs also removes "link/..", which the kernel follows
		absolute, err := filepath.Abs(path)
		if err != nil {
			return err
		}
		path = absolute
	}
	p, err := openProgram(path, agentUID)
	if err != nil {
		return err
	}
	p.close()
	return nil
}

// openProgram checks the program at path, which is absolute, and opens it.
func openProgram(path string, agentUID int) (*program, error) {
	p, err := openExecutable(path, agentUID)
	if err != nil || p.shebang == nil {
		return p, err
	}
	if err := p.openInterpreter(agentUID); err != nil {
		p.close()
		if errors.Is(err, fs.ErrNotExist) {
			err = problem.WithFix(err, "correct the first line of {}, or install the interpreter", shell.Quote(path))
		}
		return nil, fmt.Errorf("interpreter of %q: %w", path, err)
	}
	return p, nil
}

func (p *program) openInterpreter(agentUID int) (err error) {
	p.interpreter, err = openExecutable(p.shebang.interpreter, agentUID)
	if err != nil {
		return err
	}
	if p.interpreter.shebang != nil {
		return fmt.Errorf("%q is a script itself: name the program that interprets it", p.interpreter.path)
	}
	if name, ok := p.shebang.envLookupName(); ok {
		return checkEnvInterpreter(name, agentUID)
	}
	return nil
}

// checkEnvInterpreter returns an error if the program that env(1) would find for name on Path is missing or unsafe.
func checkEnvInterpreter(name string, agentUID int) error {
	for dir := range strings.SplitSeq(Path, ":") {
		p, err := openExecutable(filepath.Join(dir, name), agentUID)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			p.close()
		}
		return err
	}
	return fmt.Errorf("%q is in none of %s, which is where handlers look: %w", name, Path, fs.ErrNotExist)
}

// openExecutable checks a regular file, opens it and reads its first line.
func openExecutable(path string, agentUID int) (*program, error) {
	found, err := openTrustedPath(path, agentUID)
	if err != nil {
		return nil, err
	}
	defer unix.Close(found.fd)
	switch {
	case found.stat.Mode&unix.S_IFMT != unix.S_IFREG:
		return nil, fmt.Errorf("%q is not a regular file", path)
	case found.stat.Mode&0o111 == 0:
		return nil, problem.WithFix(fmt.Errorf("%q is not executable", path), "{}", problem.Here("chmod +x {1}", path))
	}
	file, err := found.reopenFile(unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	start := make([]byte, shebangSize)
	n, err := file.ReadAt(start, 0)
	if err != nil && err != io.EOF {
		file.Close()
		return nil, err
	}
	line, err := parseShebang(start[:n])
	if err != nil {
		file.Close()
		if errors.Is(err, errCRLF) {
			err = problem.WithFix(err, "save it with Unix line ends, or run {}",
				problem.Here(`sed -i 's/\r$//' {1}`, found.path))
		}
		return nil, fmt.Errorf("%q: %w", path, err)
	}
	return &program{file: file, path: found.path, shebang: line}, nil
}

// executable returns the file that the kernel executes: the program or its interpreter.
func (p *program) executable() *os.File {
	if p.interpreter != nil {
		return p.interpreter.file
	}
	return p.file
}

func (p *program) close() {
	p.file.Close()
	if p.interpreter != nil {
		p.interpreter.close()
	}
}

// checkMountAllowsExec returns an error if the open file fd is on a noexec mount. The kernel reports only
// EACCES for such a file, as it does for a wrong mode.
func checkMountAllowsExec(fd int, path string) error {
	var stat unix.Statfs_t
	if unix.Fstatfs(fd, &stat) != nil || stat.Flags&unix.ST_NOEXEC == 0 {
		return nil
	}
	return problem.WithFix(fmt.Errorf("%q is on a file system that is mounted with noexec", path),
		"move it to another file system, or run {}",
		problem.Here(`mount -o remount,exec "$(findmnt -fno TARGET -T {1})"`, path))
}
