package persist

import (
	"context"
	"crypto/sha256"
	"sync"
	"time"
)

// Files writes the state files of a running node. It skips a write if the file already has the content, and
// records each failure in WriteFailures. Callers must not save the same file concurrently.
type Files struct {
	Folder        Folder
	WriteFailures *WriteFailures

	digests sync.Map // SHA-256 of the content, by file name; nil after a failed write
}

const (
	// SaveEvery is the interval at which Run saves changed state. A crash loses the changes of this period.
	SaveEvery = 2 * time.Second

	// RetryEvery is the interval between attempts to write a failed file that is not saved periodically.
	RetryEvery = 5 * time.Second
)

// NewFiles returns the Files of a folder.
func NewFiles(folder Folder) *Files {
	return &Files{Folder: folder, WriteFailures: NewWriteFailures(folder.Logger)}
}

// Load is like Folder.Load. Save then skips the content that Load has read.
func (f *Files) Load(name string, limit int, parse func([]byte) error) error {
	return f.Folder.Load(name, limit, func(content []byte) error {
		err := parse(content)
		if err == nil {
			f.digests.Store(name, sha256.Sum256(content))
		}
		return err
	})
}

// Save writes a file if its content has changed or its last write failed. err is the error of encoding the content,
// and counts as a failed write. Save records the error in WriteFailures and returns it.
func (f *Files) Save(name string, content []byte, err error) error {
	digest := sha256.Sum256(content)
	if err == nil {
		if before, _ := f.digests.Swap(name, digest); before == digest {
			return nil
		}
		err = f.Folder.Write(name, content)
	}
	if err != nil {
		f.digests.Store(name, nil)
	}
	f.WriteFailures.RecordResult(name, err)
	return err
}

// Remove removes a file. It records the error in WriteFailures and returns it.
func (f *Files) Remove(name string) error {
	err := f.Folder.Remove(name)
	if err == nil {
		f.digests.Delete(name)
	}
	f.WriteFailures.RecordResult(name, err)
	return err
}

// IsInUse reports whether a file was loaded or passed to Save, and was not removed since.
func (f *Files) IsInUse(name string) bool {
	_, ok := f.digests.Load(name)
	return ok
}

// Run calls save every SaveEvery, and once more when ctx ends. Other files are written at once when they
// change. While such a file is in WriteFailures, Run calls its function in retries every RetryEvery.
func (f *Files) Run(ctx context.Context, save func(), retries map[string]func()) {
	defer save()
	saveTicks, retryTicks := time.Tick(SaveEvery), time.Tick(RetryEvery)
	for {
		select {
		case <-ctx.Done():
			return
		case <-saveTicks:
			save()
		case <-retryTicks:
			for name, retry := range retries {
				if f.WriteFailures.Has(name) {
					retry()
				}
			}
		}
	}
}
