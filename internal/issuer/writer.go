package issuer

import "sync"

// writer has changes that are made at the same time share one write to the disk.
type writer struct {
	isWriting bool        // a write is under way
	next      *batchWrite // of the changes since that began
	latest    *batchWrite // of the latest change
	writeDone *sync.Cond  // signalled after each write
}

// batchWrite is one write of the file.
type batchWrite struct {
	isDone bool
	err    error
}

func newWriter(mu *sync.Mutex) writer {
	return writer{next: new(batchWrite), latest: &batchWrite{isDone: true}, writeDone: sync.NewCond(mu)}
}

// saveLocked changes what the issuer remembers, and returns when that is on disk. After an error nothing has changed.
// The lock is given up meanwhile.
func (i *Issuer) saveLocked(next invitationBook) error {
	i.book, i.writer.latest = next, i.writer.next
	return i.awaitDiskLocked()
}

// awaitDiskLocked returns when all changes so far are on disk, or the error by which they were lost.
func (i *Issuer) awaitDiskLocked() error {
	w := &i.writer
	mine := w.latest
	if mine.isDone {
		return nil
	}
	for !mine.isDone {
		if w.isWriting {
			w.writeDone.Wait()
			continue
		}
		w.isWriting, w.next = true, new(batchWrite) // mine is the former one: no other is open while none is under way
		writing := i.book
		i.mu.Unlock()
		err := i.file.write(writing)
		i.mu.Lock()
		w.isWriting, mine.isDone, mine.err = false, true, err
		if err == nil {
			i.onDisk = writing
		} else {
			// Changes that were made meanwhile build on those that are lost.
			w.next.isDone, w.next.err = true, err
			i.book, w.next = i.onDisk, new(batchWrite)
		}
		w.writeDone.Broadcast()
	}
	return mine.err
}
