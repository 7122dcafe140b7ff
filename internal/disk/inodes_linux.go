package disk

import "syscall"

// isOutOfInodes reports whether the file system of a folder has no inode left. Some have no fixed number.
func isOutOfInodes(folder string) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(folder, &fs) == nil && fs.Files > 0 && fs.Ffree == 0
}
