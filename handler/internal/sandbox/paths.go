package sandbox

import (
	"path/filepath"
	"strings"
)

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
