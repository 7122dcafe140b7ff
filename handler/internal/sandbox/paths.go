package sandbox

import (
	"path/filepath"
	"strings"
)

// Within reports whether path is dir or lies below dir. Both paths must be absolute.
func Within(path, dir string) bool {
	path, dir = filepath.Clean(path), filepath.Clean(dir)
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}
