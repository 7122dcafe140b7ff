package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/secgossip/secgossip/internal/problem"
)

// SuggestWriteFix returns a hint on how to fix a write error. For ENOSPC it distinguishes a lack of space from a lack
// of inodes.
func SuggestWriteFix(err error) problem.Fix {
	folder := folderOf(err)
	switch {
	case errors.Is(err, syscall.ENOSPC) && isOutOfInodes(folder):
		return problem.Do("delete files there: the disk has room for data, but none for more files, as {} shows",
			problem.Here("df -i {1}", folder))
	case errors.Is(err, syscall.ENOSPC):
		return problem.Do("free disk space there: {} shows how much is left", problem.Here("df -h {1}", folder))
	case errors.Is(err, syscall.EDQUOT):
		return problem.Do("delete files there, or raise the quota of the agent's user")
	case errors.Is(err, syscall.EROFS):
		return problem.Do("make the file system writable: {}, or another volume for a container; after an error of "+
			"the disk the kernel has made it read-only, as {} shows",
			problem.Here("mount -o remount,rw"), problem.Here("dmesg"))
	case errors.Is(err, fs.ErrPermission):
		return SuggestAccessFix("restart the agent as root, which gives its files to the right user")
	}
	return problem.Do("fix the cause that the error names")
}

// SuggestAccessFix returns the hint for a permission error. It returns forUser unless this process is root. Root
// gets another hint, because neither sudo nor another user would help.
func SuggestAccessFix(forUser string) problem.Fix {
	if os.Geteuid() != 0 {
		return problem.Do(forUser)
	}
	return SuggestRootFix()
}

// SuggestRootFix returns the hint for a permission error that root gets.
func SuggestRootFix() problem.Fix {
	return problem.Do("this host refuses even root. {}, an immutable file (lsattr), or a missing CAP_DAC_OVERRIDE",
		problem.FindSecurityPolicy())
}

// IsRootRefused reports whether this process is root, and err is a permission error of an operation on a file.
func IsRootRefused(err error) bool {
	_, isOfLink := errors.AsType[*os.LinkError](err)
	_, isOfPath := errors.AsType[*fs.PathError](err)
	return os.Geteuid() == 0 && (isOfLink || isOfPath) && errors.Is(err, fs.ErrPermission)
}

// folderOf returns the folder of the path in err, or "." if err contains no path.
func folderOf(err error) string {
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return filepath.Dir(link.New)
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return filepath.Dir(path.Path)
	}
	return "."
}
