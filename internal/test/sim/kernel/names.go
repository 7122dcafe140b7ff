//go:build linux

package kernel

import (
	"cmp"
	"path"
	"strings"
	"syscall"
)

// The exported methods in this file replace the system calls of the same names. All files belong to one user, so no
// method checks permissions.

// Constants of Linux that package syscall lacks.
const (
	atCurrentFolder = -100
	atRemoveFolder  = 0x200
)

// locateEntry returns the folder and the last name of a path. The name need not exist.
func (p *Process) locateEntry(folderFD int, name string) (entry, error) {
	folder := p.Machine.Disk.root
	if folderFD != atCurrentFolder && !path.IsAbs(name) {
		if p.files[folderFD] == nil {
			return entry{}, syscall.EBADF
		}
		folder = p.files[folderFD].inode
	}
	for rest := strings.Trim(path.Clean(name), "/"); ; {
		first, after, hasMore := strings.Cut(rest, "/")
		if !hasMore {
			return entry{folder, first}, nil
		}
		folder, rest = folder.entries[first], after
		if folder == nil {
			return entry{}, syscall.ENOENT
		} else if !folder.isFolder() {
			return entry{}, syscall.ENOTDIR
		}
	}
}

// findInode returns the inode of a path. An empty path stands for the open file folderFD.
func (p *Process) findInode(folderFD int, name string) (*inode, error) {
	switch e, err := p.locateEntry(folderFD, name); {
	case err != nil:
		return nil, err
	case e.name == "" || e.name == ".":
		return e.folder, nil
	case e.get() == nil:
		return nil, syscall.ENOENT
	default:
		return e.get(), nil
	}
}

func (p *Process) createInode(folderFD int, name string, mode uint32) (*inode, error) {
	n := p.Machine.Disk.newInode(mode &^ 0o022)
	return n, p.addName(folderFD, name, n)
}

func (p *Process) addName(folderFD int, name string, n *inode) error {
	if _, err := p.findInode(folderFD, name); err == nil {
		return syscall.EEXIST
	}
	e, err := p.locateEntry(folderFD, name)
	if err == nil {
		p.Machine.Disk.announceChange("create", name)
		p.Machine.Disk.linkInode(e, n)
	}
	return err
}

// Mkdirat creates a folder.
func (p *Process) Mkdirat(folderFD int, name string, mode uint32) error {
	_, err := p.createInode(folderFD, name, syscall.S_IFDIR|mode)
	return err
}

// Linkat gives a file a further name.
func (p *Process) Linkat(fromFD int, from string, toFD int, to string) error {
	n, err := p.findInode(fromFD, from)
	if err != nil {
		return err
	}
	return p.addName(toFD, to, n)
}

// Unlinkat removes a name.
func (p *Process) Unlinkat(folderFD int, name string, flags int) error {
	e, err := p.locateEntry(folderFD, name)
	switch {
	case err != nil:
		return err
	case e.get() == nil:
		return syscall.ENOENT
	}
	if err := checkRemoval(e.get(), flags&atRemoveFolder != 0); err != nil {
		return err
	}
	p.Machine.Disk.announceChange("remove", name)
	p.Machine.Disk.linkInode(e, nil)
	return nil
}

func checkRemoval(n *inode, wantsFolder bool) error {
	switch {
	case n.isFolder() && !wantsFolder:
		return syscall.EISDIR
	case !n.isFolder() && wantsFolder:
		return syscall.ENOTDIR
	case len(n.entries) > 0:
		return syscall.ENOTEMPTY
	}
	return nil
}

// Renameat moves a name.
func (p *Process) Renameat(fromFD int, fromName string, toFD int, toName string) error {
	from, fromErr := p.locateEntry(fromFD, fromName)
	to, toErr := p.locateEntry(toFD, toName)
	switch {
	case fromErr != nil || toErr != nil:
		return cmp.Or(fromErr, toErr)
	case from.get() == nil:
		return syscall.ENOENT
	case to.get() != nil:
		if err := checkRemoval(to.get(), from.get().isFolder()); err != nil {
			return err
		}
	}
	p.Machine.Disk.announceChange("rename to", toName)
	p.Machine.Disk.renameEntry(from, to)
	return nil
}

// Fchmodat changes the mode of a file.
func (p *Process) Fchmodat(folderFD int, name string, mode uint32) error {
	n, err := p.findInode(folderFD, name)
	if err == nil {
		n.mode = n.mode&syscall.S_IFMT | mode
	}
	return err
}

// Fstatat describes a file.
func (p *Process) Fstatat(folderFD int, name string, stat *syscall.Stat_t) error {
	n, err := p.findInode(folderFD, name)
	if err == nil {
		at := syscall.NsecToTimespec(n.modifiedAt.UnixNano())
		*stat = syscall.Stat_t{
			Ino: n.number, Mode: n.mode, Nlink: 1, Size: int64(len(n.data)), Mtim: at, Ctim: at,
			Uid: uint32(syscall.Getuid()), Gid: uint32(syscall.Getgid()),
		}
	}
	return err
}
