package issuer

import "sync"

// writer combines concurrent changes into one write of the invitation file (group commit).
type writer struct {
	isWriting   bool        // a write is in progress
	nextWrite   *batchWrite // write that will include new changes
	latestWrite *batchWrite // write that includes the latest change
	writeDone   *sync.Cond  // broadcast after each write
}

// batchWrite holds the result of one write of the invitation file.
type batchWrite struct {
	isDone bool
	err    error
}

func newWriter(mu *sync.Mutex) writer {
	return writer{nextWrite: new(batchWrite), latestWrite: &batchWrite{isDone: true}, writeDone: sync.NewCond(mu)}
}

// saveLocked replaces the book and waits until the change is on disk. On an error the change is undone. It
// releases i.mu while it waits.
func (i *Issuer) saveLocked(next invitationBook) error {
	i.book, i.writer.latestWrite = next, i.writer.nextWrite
	return i.awaitDiskLocked()
}

// awaitDiskLocked waits until all changes so far are on disk. It returns the error if the write failed and
// the changes were undone.
func (i *Issuer) awaitDiskLocked() error {
	w := &i.writer
	ownWrite := w.latestWrite
	if ownWrite.isDone {
		return nil
	}
	for !ownWrite.isDone {
		if w.isWriting {
			w.writeDone.Wait()
			continue
		}
		w.isWriting, w.nextWrite = true, new(batchWrite) // later changes wait for the next write
		writing := i.book
		i.mu.Unlock()
		err := i.file.writeBook(writing)
		i.mu.Lock()
		w.isWriting, ownWrite.isDone, ownWrite.err = false, true, err
		if err == nil {
			i.onDisk = writing
		} else {
			// Later changes depend on the failed changes, so they fail, too.
			w.nextWrite.isDone, w.nextWrite.err = true, err
			i.book, w.nextWrite = i.onDisk, new(batchWrite)
		}
		w.writeDone.Broadcast()
	}
	return ownWrite.err
}
