package disk

import "syscall"

// isOutOfInodes reports whether the file system of folder has no free inode. It returns false for file
// systems that allocate inodes dynamically.
func isOutOfInodes(folder string) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(folder, &fs) == nil && fs.Files > 0 && fs.Ffree == 0
}
