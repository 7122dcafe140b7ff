package sandbox

import (
	"os"
	"path/filepath"
	"strings"
)

// maxLinks is the maximum number of symlinks in a path, as in the kernel (MAXSYMLINKS).
const maxLinks = 40

// Resolve returns path without symlinks, or path itself if it cannot be resolved.
func Resolve(path string) string {
	if physical, err := filepath.EvalSymlinks(path); err == nil {
		return physical
	}
	return path
}

// IsPathWithin reports whether path is dir or lies below dir. Both paths must be absolute.
func IsPathWithin(path, dir string) bool {
	path, dir = filepath.Clean(path), filepath.Clean(dir)
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}

// IsReachedThrough reports whether path, or any folder or symlink on the way to it, lies within dir. Both paths must
// be absolute, and dir must have no symlinks. path need not exist.
func IsReachedThrough(path, dir string) bool {
	physical, pending := "/", strings.Split(path, "/")
	for links := 0; len(pending) > 0 && links <= maxLinks; {
		next := filepath.Join(physical, pending[0])
		pending = pending[1:]
		if IsPathWithin(next, dir) {
			return true
		}
		target, err := os.Readlink(next)
		if err != nil {
			physical = next
			continue
		}
		links++
		if filepath.IsAbs(target) {
			physical = "/"
		}
		pending = append(strings.Split(target, "/"), pending...)
	}
	return false
}
