package handler

import (
	"os"
	"sync"
)

// spill stores queued payloads that exceed the memory limit. Its files are unlinked, so they disappear when
// the process ends, even after a crash.
type spill struct {
	folder string // empty selects os.TempDir()

	mu          sync.Mutex
	currentFile *spillFile // file for the next payload; nil if a new file is needed
}

// spillFile receives payloads until it has maxSpillFileSize bytes. It is closed when its last payload is freed.
type spillFile struct {
	*os.File
	end      int64
	payloads int // number of payloads that are not freed yet
}

const maxSpillFileSize = 64 << 20

// diskPayload is the location of a payload in a spillFile.
type diskPayload struct {
	owner  *spill
	file   *spillFile
	offset int64
	size   int
}

// spillPayload writes a payload to a file. It returns nil if the write fails.
func (s *spill) spillPayload(payload []byte) *diskPayload {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.currentFile == nil || s.currentFile.end >= maxSpillFileSize {
		file, err := os.CreateTemp(s.folder, "secgossip-payloads-*")
		if err != nil {
			return nil
		}
		if err := os.Remove(file.Name()); err != nil {
			file.Close()
			return nil
		}
		s.currentFile = &spillFile{File: file}
	}
	file := s.currentFile
	if _, err := file.WriteAt(payload, file.end); err != nil {
		s.closeUnusedLocked(file)
		return nil
	}
	p := &diskPayload{s, file, file.end, len(payload)}
	file.end += int64(len(payload))
	file.payloads++
	return p
}

// readSpilled reads the payload and frees it.
func (p *diskPayload) readSpilled() ([]byte, error) {
	payload := make([]byte, p.size)
	_, err := p.file.ReadAt(payload, p.offset)
	p.freePayload()
	return payload, err
}

// freePayload frees the payload, and closes its file if that was the file's last payload. It does nothing if p is nil.
func (p *diskPayload) freePayload() {
	if p == nil {
		return
	}
	p.owner.mu.Lock()
	defer p.owner.mu.Unlock()
	p.file.payloads--
	p.owner.closeUnusedLocked(p.file)
}

func (s *spill) closeUnusedLocked(file *spillFile) {
	if file.payloads > 0 {
		return
	}
	file.Close() // the file is unlinked, so this frees its disk space
	if s.currentFile == file {
		s.currentFile = nil
	}
}
