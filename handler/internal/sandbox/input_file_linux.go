package sandbox

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const (
	// inputFileName is the file name for Run.File. It is unlikely to collide with the name of a script.
	inputFileName = ".handed"
	// inputFileInterval is the time between updates of that file. Most runs end before the first update.
	inputFileInterval = 500 * time.Millisecond
)

// inputFile is the file with the content of Run.File. The zero value stands for a run without such a file.
type inputFile struct {
	path    string
	content func() []byte
	written []byte
}

// newInputFile creates the file in folder, whose mode restricts access to the file. content may be nil.
func newInputFile(folder string, content func() []byte) (inputFile, error) {
	if content == nil {
		return inputFile{}, nil
	}
	f := inputFile{path: filepath.Join(folder, inputFileName), content: content, written: content()}
	if f.written == nil {
		return inputFile{}, nil
	}
	if err := writeReadOnly(f.path, f.written); err != nil {
		return inputFile{}, fmt.Errorf("file for the program: %w", err)
	}
	return f, nil
}

// updateUntil replaces the file whenever its content has changed, until done is closed. After an error, the program
// reads the earlier content until an update succeeds.
func (f *inputFile) updateUntil(done <-chan struct{}) {
	if f.path == "" {
		return
	}
	ticker := time.NewTicker(inputFileInterval)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		text, draft := f.content(), f.path+".new"
		if bytes.Equal(text, f.written) {
			continue
		}
		if writeReadOnly(draft, text) == nil && os.Rename(draft, f.path) == nil {
			f.written = text
		} else {
			os.Remove(draft)
		}
	}
}

// writeReadOnly creates a file that every user may read. It fails if path exists, so that it follows no link.
func writeReadOnly(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o400)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Chmod(0o444), file.Close()) // the agent's umask restricts the mode of OpenFile
}
