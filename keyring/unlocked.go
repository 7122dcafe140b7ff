package keyring

import (
	"sync"

	"github.com/awnumar/memguard"
)

// secretMemory is a memguard.LockedBuffer or an unlockedMemory.
type secretMemory interface {
	Bytes() []byte // empty after Destroy
	RLock()        // delays Destroy until RUnlock
	RUnlock()
	Freeze()
	Destroy()
}

// unlockedMemory holds a secret on a host that refuses mlock, where memguard would panic. The kernel may write the
// secret to swap.
type unlockedMemory struct {
	sync.RWMutex
	data []byte
}

func (m *unlockedMemory) Bytes() []byte { return m.data }

// Freeze does nothing, because the heap cannot be made read-only.
func (m *unlockedMemory) Freeze() {}

func (m *unlockedMemory) Destroy() {
	m.Lock()
	defer m.Unlock()
	wipeBytes(m.data)
	m.data = nil
}

// toMemguard returns the memory as a memguard buffer, the type that the exported API uses. If the memory is
// not locked, toMemguard wipes it and returns ErrLockedMemory.
func (b lockedBuffer) toMemguard() (*memguard.LockedBuffer, error) {
	locked, ok := b.buffer.(*memguard.LockedBuffer)
	if !ok {
		b.wipeAndFree()
		return nil, ErrLockedMemory
	}
	return locked, nil
}
