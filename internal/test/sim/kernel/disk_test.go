//go:build linux

package kernel

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
)

// contentsAfterPowerCuts returns the contents that the name "file" has after the steps and a power cut, for many seeds.
// The steps begin with the durable content "old", and a new file "draft" with the content "new".
func contentsAfterPowerCuts(steps func(d *Disk, draft, file entry)) []string {
	seen := make(map[string]bool)
	for seed := range uint64(200) {
		d := newDisk(rand.New(rand.NewPCG(seed, 0)))
		d.SyncTime = 1
		draft, file := entry{d.root, "draft"}, entry{d.root, "file"}
		d.withoutFaults(func() {
			d.linkInode(file, d.newInode(syscall.S_IFREG))
			d.writePages(file.get(), []byte("old"), 0)
		})
		d.linkInode(draft, d.newInode(syscall.S_IFREG))
		d.writePages(draft.get(), []byte("new"), 0)
		steps(d, draft, file)
		d.cutPower()
		seen[string(file.get().data)] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

func TestPowerCutUndoesOnlyChangesWithoutASync(t *testing.T) {
	for name, c := range map[string]struct {
		steps func(d *Disk, draft, file entry)
		want  []string
	}{
		"rename": {func(d *Disk, draft, file entry) { d.renameEntry(draft, file) }, []string{"", "new", "old"}},
		"sync and rename": {
			func(d *Disk, draft, file entry) { d.syncInode(draft.get()); d.renameEntry(draft, file) }, []string{"new",
				"old"},
		},
		"rename and sync of the folder": {
			func(d *Disk, draft, file entry) { d.renameEntry(draft, file); d.syncInode(d.root) }, []string{"", "new"},
		},
		"both syncs": {
			func(d *Disk, draft, file entry) {
				d.syncInode(draft.get())
				d.renameEntry(draft, file)
				d.syncInode(d.root)
			},
			[]string{"new"},
		},
		"truncation and write": {
			func(d *Disk, _, file entry) {
				d.truncateFile(file.get(), 1)
				d.writePages(file.get(), []byte("ther"), 1)
			},
			[]string{"o", "old", "other"},
		},
	} {
		if got := contentsAfterPowerCuts(c.steps); !slices.Equal(got, c.want) {
			t.Errorf("%s: got the contents %q, want %q", name, got, c.want)
		}
	}
}

func TestFullDiskStoresOnlyInAllocatedAndFreePages(t *testing.T) {
	d := newDisk(rand.New(rand.NewPCG(1, 0)))
	n := d.newInode(syscall.S_IFREG)
	d.writePages(n, []byte("x"), 0)
	d.IsFull, d.FreePages = true, 1
	if got, want := d.writePages(n, bytes.Repeat([]byte("y"), 3*pageSize), 1), 2*pageSize-1; got != want {
		t.Errorf("stored %d bytes, want %d", got, want)
	}
}
