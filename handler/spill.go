package handler

import (
	"os"
	"sync"
)

// spill holds payloads that wait and are too many for memory, in files that have no
// name: nothing of them is left when this process ends, however it ends. What must
// outlast that is kept elsewhere.
type spill struct {
	folder string // empty: the system's for temporary files

	mu      sync.Mutex
	current *spillFile // which takes the next payload; nil: a new one does
}

// spillFile takes payloads until it has spillSize bytes, and is gone with the last of them.
type spillFile struct {
	*os.File
	end      int64
	payloads int // payloads that are still wanted
}

const spillSize = 64 << 20

// diskPayload is a payload in a file.
type diskPayload struct {
	owner  *spill
	file   *spillFile
	offset int64
	size   int
}

// spillPayload writes a payload to a file. It returns nil if the disk does not take it.
func (s *spill) spillPayload(payload []byte) *diskPayload {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || s.current.end >= spillSize {
		file, err := os.CreateTemp(s.folder, "secgossip-payloads-*")
		if err != nil {
			return nil
		}
		if err := os.Remove(file.Name()); err != nil {
			file.Close()
			return nil
		}
		s.current = &spillFile{File: file}
	}
	file := s.current
	if _, err := file.WriteAt(payload, file.end); err != nil {
		s.closeUnusedLocked(file)
		return nil
	}
	p := &diskPayload{s, file, file.end, len(payload)}
	file.end += int64(len(payload))
	file.payloads++
	return p
}

// readSpilled reads the payload, and gives its room back.
func (p *diskPayload) readSpilled() ([]byte, error) {
	payload := make([]byte, p.size)
	_, err := p.file.ReadAt(payload, p.offset)
	p.free()
	return payload, err
}

// free gives the room of a payload back. A nil payload is allowed.
func (p *diskPayload) free() {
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
	file.Close() // it has no name, so that its room is free now
	if s.current == file {
		s.current = nil
	}
}
