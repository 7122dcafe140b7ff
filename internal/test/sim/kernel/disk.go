//go:build linux

package kernel

import (
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"
)

const (
	pageSize = 4096
	// writebackTime is the time after which Linux has written a change without a sync.
	writebackTime = 30 * time.Second
)

// Disk is a file system in memory. It promises no more than POSIX: the content of a file is durable after a sync of the
// file, and a name is durable after a sync of its folder.
type Disk struct {
	IsFull    bool
	FreePages int           // pages that files can still get while the disk is full
	SyncTime  time.Duration // longest duration of a sync

	// BeforeChange, if not nil, is called before each change and each sync. It may end the calling process.
	BeforeChange func(operation, name string)

	rng       *rand.Rand
	root      *inode
	lastInode uint64
	unsynced  []*change // oldest first
	isPerfect bool      // see withoutFaults
}

// inode is a file, a folder or a socket.
type inode struct {
	number     uint64
	mode       uint32
	modifiedAt time.Time
	data       []byte
	entries    map[string]*inode
	locks      map[*file]int // LOCK_SH or LOCK_EX for each holder
}

// change is a write or a change of names that a power cut can still undo.
type change struct {
	inodes []*inode // a sync of any of these makes the change durable
	madeAt time.Time
	undo   func()
}

func newDisk(rng *rand.Rand) *Disk {
	d := &Disk{rng: rng, SyncTime: 4 * time.Millisecond}
	d.root = d.newInode(syscall.S_IFDIR | 0o755)
	return d
}

func (d *Disk) newInode(mode uint32) *inode {
	d.lastInode++
	n := &inode{number: d.lastInode, mode: mode, modifiedAt: time.Now()}
	if n.isFolder() {
		n.entries = make(map[string]*inode)
	}
	return n
}

func (n *inode) isFolder() bool { return n.mode&syscall.S_IFMT == syscall.S_IFDIR }

// withoutFaults calls f, which must not block. The changes of f succeed and are durable.
func (d *Disk) withoutFaults(f func()) {
	d.isPerfect = true
	f()
	d.isPerfect = false
}

func (d *Disk) announceChange(operation, name string) {
	if d.BeforeChange == nil || d.isPerfect {
		return
	}
	Outside(func() { d.BeforeChange(operation, name) })
	if !Current().IsRunning() {
		select {}
	}
}

// recordChange adds a change that has just been made.
func (d *Disk) recordChange(undo func(), inodes ...*inode) {
	now := time.Now()
	for _, n := range inodes {
		n.modifiedAt = now
	}
	d.unsynced = append(d.unsynced, &change{inodes, now, undo})
	for now.Sub(d.unsynced[0].madeAt) > writebackTime {
		d.unsynced = d.unsynced[1:]
	}
	if last := d.unsynced[len(d.unsynced)-1]; d.isPerfect {
		d.persistChanges(func(c *change) bool { return c == last })
	}
}

// persistChanges makes the selected changes durable, and with them all earlier changes of the same inodes.
func (d *Disk) persistChanges(isSelected func(*change) bool) {
	var durable []*inode
	var rest []*change
	for _, c := range slices.Backward(d.unsynced) {
		if isSelected(c) || slices.ContainsFunc(c.inodes, func(n *inode) bool { return slices.Contains(durable, n) }) {
			durable = append(durable, c.inodes...)
		} else {
			rest = append(rest, c)
		}
	}
	slices.Reverse(rest)
	d.unsynced = rest
}

// syncInode makes the changes of an inode durable, except for changes that are made while it waits.
func (d *Disk) syncInode(n *inode) {
	isOfOtherInode := func(c *change) bool { return !slices.Contains(c.inodes, n) }
	earlier := slices.DeleteFunc(slices.Clone(d.unsynced), isOfOtherInode)
	if !d.isPerfect {
		time.Sleep(time.Duration(d.rng.Int64N(int64(d.SyncTime))))
	}
	d.persistChanges(func(c *change) bool { return slices.Contains(earlier, c) })
}

// cutPower undoes all changes that are not durable, or a random part of them.
func (d *Disk) cutPower() {
	keptShare := []float64{0, 0, 0.1, 0.5}[d.rng.IntN(4)]
	d.persistChanges(func(c *change) bool {
		return time.Since(c.madeAt) > writebackTime || d.rng.Float64() < keptShare
	})
	for _, c := range slices.Backward(d.unsynced) {
		c.undo()
	}
	d.unsynced = nil
}

// writePages stores data page by page, so that a power cut or a full disk can tear it. It returns the stored length.
func (d *Disk) writePages(n *inode, data []byte, offset int) (stored int) {
	n.data = slices.Grow(n.data, max(0, offset+len(data)-len(n.data)))
	for stored < len(data) {
		at := offset + stored
		part := data[stored:min(len(data), stored+pageSize-at%pageSize)]
		if d.IsFull && !d.isPerfect && at/pageSize*pageSize >= len(n.data) {
			if d.FreePages == 0 {
				break
			}
			d.FreePages--
		}
		d.replaceData(n, at, part, max(len(n.data), at+len(part)))
		stored += len(part)
	}
	return stored
}

func (d *Disk) truncateFile(n *inode, size int) { d.replaceData(n, size, nil, size) }

// replaceData gives a file a new size, and stores data at an offset.
func (d *Disk) replaceData(n *inode, offset int, data []byte, size int) {
	formerSize := len(n.data)
	from, to := min(offset, formerSize), min(offset+len(data), formerSize)
	if size < formerSize {
		to = formerSize
	}
	former := slices.Clone(n.data[from:to])
	n.resizeData(size)
	copy(n.data[offset:], data)
	d.recordChange(func() { n.resizeData(formerSize); copy(n.data[from:], former) }, n)
}

func (n *inode) resizeData(size int) {
	n.data = append(n.data[:min(size, len(n.data))], make([]byte, max(0, size-len(n.data)))...)
}

// entry is a name in a folder.
type entry struct {
	folder *inode
	name   string
}

func (e entry) get() *inode { return e.folder.entries[e.name] }

// set makes the name refer to n, or removes the name if n is nil. It returns a function that undoes that.
func (e entry) set(n *inode) (undo func()) {
	former := e.get()
	e.folder.entries[e.name] = n
	if n == nil {
		delete(e.folder.entries, e.name)
	}
	return func() { e.set(former) }
}

func (d *Disk) linkInode(e entry, n *inode) { d.recordChange(e.set(n), e.folder) }

func (d *Disk) renameEntry(from, to entry) {
	n := from.get()
	undoRemoval, undoLink := from.set(nil), to.set(n)
	d.recordChange(func() { undoLink(); undoRemoval() }, from.folder, to.folder)
}

// Snapshot returns a new disk with the present content of d.
func (d *Disk) Snapshot() *Disk {
	snapshot := newDisk(d.rng)
	snapshot.root, snapshot.lastInode = d.root.clone(), d.lastInode
	return snapshot
}

// Restore replaces the content of the disk by the content of a snapshot.
func (d *Disk) Restore(snapshot *Disk) { d.root, d.unsynced = snapshot.root.clone(), nil }

func (n *inode) clone() *inode {
	c := &inode{number: n.number, mode: n.mode, modifiedAt: n.modifiedAt, data: slices.Clone(n.data)}
	c.entries = maps.Clone(n.entries)
	for name, child := range n.entries {
		c.entries[name] = child.clone()
	}
	return c
}
