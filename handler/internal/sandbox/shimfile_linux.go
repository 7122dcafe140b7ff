package sandbox

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// smallShimName is the file name of the command in handler/internal/shim. It is installed in the same folder
// as the agent.
const smallShimName = "secgossip-shim"

// smallShimSum is the SHA-256 of the program secgossip-shim, in hex. The Makefile sets it through the linker. It is
// empty after a plain go build.
var smallShimSum string

// openShimFile returns the executable that runs as the shim. The caller must not close it.
//
// The small shim must come from the same build as the agent, because the format of the spec may change. If it is
// missing, from another build or modified, the agent's own executable is used.
func openShimFile() (*os.File, error) {
	if small, err := smallShim(); err == nil && small.isUnchanged() {
		return small.file, nil
	}
	return openOwnExecutable()
}

var (
	smallShim = sync.OnceValues(func() (*checkedFile, error) {
		own, err := os.Executable()
		if err != nil {
			return nil, err
		}
		return openChecked(filepath.Join(filepath.Dir(own), smallShimName), smallShimSum)
	})
	openOwnExecutable = sync.OnceValues(func() (*os.File, error) { return os.Open("/proc/self/exe") })
)

// checkedFile is an open program whose content and mode were checked.
type checkedFile struct {
	file    *os.File
	version fileVersion
}

// fileVersion changes if the content or the mode of a file changes.
type fileVersion struct {
	modTime unix.Timespec
	mode    uint32
}

// openChecked opens a program and verifies its SHA-256. Only root and this user may have write access to its
// path, and the users of handlers must be able to execute it.
func openChecked(path, sum string) (*checkedFile, error) {
	p, err := openExecutable(path, os.Geteuid())
	if err != nil {
		return nil, err
	}
	c := &checkedFile{file: p.file}
	hash := sha256.New()
	if c.version, err = versionOf(p.file); err == nil {
		_, err = io.Copy(hash, p.file)
	}
	if err == nil && os.Geteuid() == 0 && c.version.mode&0o001 == 0 {
		err = fmt.Errorf("%s has the mode %04o: handlers cannot execute it", path, c.version.mode&0o7777)
	}
	if got := hex.EncodeToString(hash.Sum(nil)); err == nil && got != sum {
		err = fmt.Errorf("%s has the SHA-256 %s, not %s: it is of another build", path, got, sum)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return c, nil
}

// isUnchanged reports whether the file was not modified since the check. For example, scp overwrites a file
// in place.
func (c *checkedFile) isUnchanged() bool {
	current, err := versionOf(c.file)
	return err == nil && current == c.version
}

func versionOf(file *os.File) (fileVersion, error) {
	var stat unix.Stat_t
	err := unix.Fstat(int(file.Fd()), &stat)
	return fileVersion{modTime: stat.Mtim, mode: stat.Mode}, err
}
