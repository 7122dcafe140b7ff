//go:build linux

package kernel

import (
	"encoding/binary"
	"io"
	"maps"
	"slices"
	"syscall"
)

// The exported methods in this file replace the system calls of the same names.

// file is an open file.
type file struct {
	inode       *inode
	name        string
	flags       int
	offset      int64
	lastListing string // the last name that Getdents has returned
}

// Openat opens a file.
func (p *Process) Openat(folderFD int, name string, flags int, mode uint32) (int, error) {
	n, err := p.findInode(folderFD, name)
	if flags&syscall.O_CREAT != 0 && (err == syscall.ENOENT || flags&syscall.O_EXCL != 0) {
		n, err = p.createInode(folderFD, name, syscall.S_IFREG|mode)
	}
	switch {
	case err != nil:
		return -1, err
	case flags&syscall.O_DIRECTORY != 0 && !n.isFolder():
		return -1, syscall.ENOTDIR
	case flags&syscall.O_TRUNC != 0 && len(n.data) > 0:
		p.Machine.Disk.announceChange("truncate", name)
		p.Machine.Disk.truncateFile(n, 0)
	}
	fd := p.Machine.network.nextID()
	p.files[fd] = &file{inode: n, name: name, flags: flags}
	return fd, nil
}

// Close closes a file.
func (p *Process) Close(fd int) error {
	if p.files[fd] == nil {
		return syscall.EBADF
	}
	p.files[fd].unlock()
	delete(p.files, fd)
	return nil
}

// Pread reads at an offset, or at the file's position if the offset is negative.
func (p *Process) Pread(fd int, data []byte, offset int64) (count int, err error) {
	f := p.files[fd]
	switch {
	case f == nil || f.flags&syscall.O_ACCMODE == syscall.O_WRONLY:
		return 0, syscall.EBADF
	case f.inode.isFolder():
		return 0, syscall.EISDIR
	case offset < 0:
		offset = f.offset
		defer func() { f.offset += int64(count) }()
	}
	return copy(data, f.inode.data[min(int(offset), len(f.inode.data)):]), nil
}

// Pwrite writes at an offset, or at the file's position if the offset is negative.
func (p *Process) Pwrite(fd int, data []byte, offset int64) (count int, err error) {
	f := p.files[fd]
	if f == nil || f.flags&syscall.O_ACCMODE == syscall.O_RDONLY {
		return 0, syscall.EBADF
	}
	if offset < 0 {
		offset = f.offset
		if f.flags&syscall.O_APPEND != 0 {
			offset = int64(len(f.inode.data))
		}
		defer func() { f.offset = offset + int64(count) }()
	}
	p.Machine.Disk.announceChange("write", f.name)
	count = p.Machine.Disk.writePages(f.inode, data, int(offset))
	if count == 0 && len(data) > 0 {
		return 0, syscall.ENOSPC
	}
	if f.flags&syscall.O_DSYNC != 0 {
		err = p.Fsync(fd)
	}
	return count, err
}

// Lseek sets the position of a file.
func (p *Process) Lseek(fd int, offset int64, whence int) (int64, error) {
	f := p.files[fd]
	switch {
	case f == nil:
		return 0, syscall.EBADF
	case whence == io.SeekCurrent:
		offset += f.offset
	case whence == io.SeekEnd:
		offset += int64(len(f.inode.data))
	}
	f.offset, f.lastListing = offset, ""
	return offset, nil
}

// Fsync makes the content of a file or the names in a folder durable.
func (p *Process) Fsync(fd int) error {
	f := p.files[fd]
	if f == nil {
		return syscall.EBADF
	}
	p.Machine.Disk.announceChange("sync", f.name)
	p.Machine.Disk.syncInode(f.inode)
	return nil
}

// Ftruncate sets the size of a file.
func (p *Process) Ftruncate(fd int, size int64) error {
	f := p.files[fd]
	if f == nil {
		return syscall.EBADF
	}
	p.Machine.Disk.announceChange("truncate", f.name)
	p.Machine.Disk.truncateFile(f.inode, int(size))
	return nil
}

// Getdents returns the next names of a folder, in the format of getdents64(2).
func (p *Process) Getdents(fd int, buffer []byte) (int, error) {
	f := p.files[fd]
	if f == nil || !f.inode.isFolder() {
		return 0, syscall.ENOTDIR
	}
	const headerSize = 19
	length := 0
	for _, name := range slices.Sorted(maps.Keys(f.inode.entries)) {
		if name <= f.lastListing {
			continue
		}
		n, record := f.inode.entries[name], make([]byte, (headerSize+len(name)+8)&^7)
		if length+len(record) > len(buffer) {
			break
		}
		binary.NativeEndian.PutUint64(record, n.number)
		binary.NativeEndian.PutUint16(record[16:], uint16(len(record)))
		record[18] = byte(n.mode >> 12)
		copy(record[headerSize:], name)
		length += copy(buffer[length:], record)
		f.lastListing = name
	}
	return length, nil
}

// Flock takes or releases a lock. It never waits.
func (p *Process) Flock(fd, how int) error {
	f := p.files[fd]
	if f == nil {
		return syscall.EBADF
	}
	f.unlock()
	how &^= syscall.LOCK_NB
	if how == syscall.LOCK_UN {
		return nil
	}
	for _, held := range f.inode.locks {
		if how == syscall.LOCK_EX || held == syscall.LOCK_EX {
			return syscall.EWOULDBLOCK
		}
	}
	if f.inode.locks == nil {
		f.inode.locks = make(map[*file]int)
	}
	f.inode.locks[f] = how
	return nil
}

func (f *file) unlock() { delete(f.inode.locks, f) }
