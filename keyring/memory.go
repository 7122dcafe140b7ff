package keyring

import (
	"fmt"
	"os"

	"github.com/awnumar/memguard"
)

// lockedBuffer holds a secret in locked memory. After the buffer is destroyed, useLockedBytes returns an error
// instead of crashing. It does not use memguard's Enclave, which can hang forever at the limit of locked memory.
//
// These are the known copies of secrets outside such buffers:
//
//	Secret        Derive, Commitment and File leave no copy, which a test checks by scanning the process memory.
//	              The caller must wipe derived keys. An AES key schedule stays in the heap as long as its cipher.
//	SigningKey    crypto/ed25519 expands the key, including the seed, on the stack and in the heap at creation and
//	              at each signature. The expansion is garbage at once, but stays until the memory is reused.
//	AgreementKey  crypto/ecdh copies the key to the heap, where it stays until the memory is reused.
//	Locker        age leaves the passphrase, the parsed identity and the payload key in the heap. The file key is wiped.
//	archives      SealArchive and OpenArchive leave plaintext in the buffers of age.
//	client key    The key file is decoded into 48 bytes of heap, which are wiped.
//	registers     A signal during the use of a secret saves the registers on a stack, until the next signal.
//
// With GOEXPERIMENT=runtimesecret, the Go runtime erases the stacks and registers of these steps, and their
// heap memory when it is collected. Package seal does the same for the keys that it derives.
type lockedBuffer struct{ buffer secretMemory }

// newLocked returns size bytes of locked, writable memory.
//
// If locking fails, memguard destroys all buffers of the process and panics. So newLocked first tests with a
// few extra pages whether locking works, and returns an error if not. Harden checks at startup that the limit
// is high enough. If the host forbids mlock, newLocked returns ordinary memory. Harden reports that.
func newLocked(size int) (lockedBuffer, error) {
	if size < 1 {
		return lockedBuffer{}, fmt.Errorf("locking %d bytes: %w", size, ErrSize)
	}
	switch err := tryLock(roundToPages(size) + sparePages*os.Getpagesize()); {
	case isLockingRefused(err):
		return lockedBuffer{&unlockedMemory{data: make([]byte, size)}}, nil
	case err != nil:
		return lockedBuffer{}, fmt.Errorf("locking %d bytes: %w", size, ErrLockedMemory)
	}
	return lockedBuffer{memguard.NewBuffer(size)}, nil
}

// sparePages is the number of pages that other goroutines may lock between tryLock and the allocation without
// causing a memguard panic.
const sparePages = 4

// roundToPages rounds size up to a multiple of the page size, the unit of locking.
func roundToPages(size int) int {
	page := os.Getpagesize()
	return (size + page - 1) / page * page
}

// useLockedBytes calls f with the bytes, or returns ErrDestroyed. It holds the buffer's read lock, because an
// access to a destroyed buffer would crash the process. So wipeAndFree and memguard.Purge wait for f.
//
// f must not keep the bytes. It must not block, lock memory or call useLockedBytes, because that could
// deadlock with a waiting wipeAndFree.
func (b lockedBuffer) useLockedBytes(f func(raw []byte) error) error {
	if b.buffer == nil {
		return ErrDestroyed
	}
	b.buffer.RLock()
	defer b.buffer.RUnlock()
	raw := b.buffer.Bytes()
	if len(raw) == 0 {
		return ErrDestroyed
	}
	defer wipeVectorRegisters()
	return f(raw)
}

// fill calls f to initialize the bytes, and then makes them read-only. On an error it frees the memory.
func (b lockedBuffer) fill(f func(raw []byte) error) error {
	if err := b.useLockedBytes(f); err != nil {
		b.wipeAndFree()
		return err
	}
	b.buffer.Freeze()
	return nil
}

// wipeAndFree wipes the bytes and frees the memory. It is safe to call twice.
func (b lockedBuffer) wipeAndFree() {
	if b.buffer != nil {
		b.buffer.Destroy()
	}
}

// wipeBytes overwrites bytes that are about to be dropped.
func wipeBytes(raw []byte) {
	memguard.WipeBytes(raw)
	wipeVectorRegisters()
}

// wipeVectorRegisters overwrites the vector registers in which copy leaves its data. At a signal, such as the
// preemption signal of the Go runtime, the kernel saves all registers on a stack. A secret would stay there until the
// next signal, where a memory scan of an agent has found one.
func wipeVectorRegisters() {
	var zeros, nowhere [256]byte // total size of the registers that copy uses on amd64
	moveBytes(nowhere[:], zeros[:])
}

// moveBytes calls copy with a length that the compiler cannot see. This forces the copy routine of the
// runtime, which uses the registers that wipeVectorRegisters must overwrite.
//
//go:noinline
func moveBytes(to, from []byte) { copy(to, from) }
