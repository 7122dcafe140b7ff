package main

import (
	"archive/tar"
	"fmt"
	"io"
)

// cpio writes an initramfs archive in the "newc" format. See driver-api/early-userspace/buffer-format in the
// kernel documentation.
type cpio struct {
	output io.Writer
	err    error // first write error; later writes are skipped
}

// fileTypes maps tar types to the file type bits of a mode; see inode(7).
var fileTypes = map[byte]int64{tar.TypeReg: 0o100000, tar.TypeDir: 0o040000, tar.TypeSymlink: 0o120000}

// add writes one file with the name, type, mode, owner and size in h. The content of a symbolic link is its
// target.
func (c *cpio) add(h tar.Header, content io.Reader) error {
	kind, known := fileTypes[h.Typeflag]
	if !known {
		return fmt.Errorf("%s: a file of type %q", h.Name, h.Typeflag)
	}
	c.header(h.Name, kind|h.Mode&0o7777, int64(h.Uid), int64(h.Gid), h.Size)
	if c.err == nil {
		_, c.err = io.CopyN(c.output, content, h.Size)
	}
	c.pad(h.Size)
	return c.err
}

// end writes the trailer of the archive.
func (c *cpio) end() error {
	c.header("TRAILER!!!", 0, 0, 0, 0)
	return c.err
}

func (c *cpio) header(name string, mode, uid, gid, size int64) {
	// The fields are magic, inode, mode, uid, gid, links, mtime, size, device, rdev, name length and
	// checksum. The inode matters only for hard links.
	n, _ := c.print("070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%s\x00",
		0, mode, uid, gid, 1, 0, size, 0, 0, 0, 0, len(name)+1, 0, name)
	c.pad(int64(n))
}
func (c *cpio) print(format string, args ...any) (n int, err error) {
	if c.err == nil {
		n, c.err = fmt.Fprintf(c.output, format, args...)
	}
	return n, c.err
}

// pad writes the padding that aligns n bytes to a multiple of four.
func (c *cpio) pad(n int64) { c.print("%s", "\x00\x00\x00"[:-n&3]) }
