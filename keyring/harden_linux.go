package keyring

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/problem"
)

// Harden prevents other processes from reading the secrets of this process, and verifies that all secrets can
// be locked. It affects the whole process. Call it before the first secret is created, and again after a
// change of the user.
//
// It disables core dumps, including dumps to a program. It makes the process not dumpable, so that other
// processes of the same user cannot trace it or read its memory (threat L03). It raises the limit of locked
// memory to the hard limit. If that is not enough for the number of secrets in buffers, it returns
// ErrLockedMemory with the fix, because memguard would panic later.
//
// If the kernel or a filter of system calls forbids a protection, Harden applies the other protections. Its
// error then wraps errors.ErrUnsupported, and the caller may continue. Without mlock, secrets use ordinary memory.
//
// For buffers, count 1 for each key and each Locker, and MaxEpochs + 2 for a keyring. The 2 are the knock
// secret and a secret that is about to be installed.
func Harden(buffers int) error {
	var refused error
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		refused = fmt.Errorf("forbidding others to trace this process: %w%.0w", err, errors.ErrUnsupported)
	}
	if err := unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}); err != nil {
		return fmt.Errorf("forbidding core dumps: %w", err)
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		return fmt.Errorf("reading the limit of locked memory: %w", err)
	}
	if limit.Cur < limit.Max {
		limit.Cur = limit.Max
		if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
			return fmt.Errorf("raising the limit of locked memory: %w", err)
		}
	}
	// A privileged process has no limit, and a container may forbid locking, so only an attempt is conclusive.
	attempt := lockedMemoryNeeded(buffers)
	if limit.Max >= uint64(attempt) {
		// The limit is high enough, so test only whether locking works. Secrets may already be locked by now,
		// and a full attempt would count them twice.
		attempt = lockedMemoryNeeded(0)
	}
	switch err := tryLock(attempt); {
	case isLockingRefused(err):
		return errors.Join(refused, fmt.Errorf("%w%.0w", forbiddenLockingError(err), errors.ErrUnsupported))
	case err != nil:
		return memlockError(err, limit.Max, lockedMemoryNeeded(buffers))
	}
	return refused
}

// isLockingRefused reports whether an error of tryLock means that this host forbids mlock regardless of the
// limit. With a limit above 0, EPERM comes from a system call filter and not from the limit; see mlock(2).
func isLockingRefused(err error) bool {
	if errors.Is(err, unix.EPERM) {
		var limit unix.Rlimit
		return unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil && limit.Cur > 0
	}
	return errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EACCES)
}

// forbiddenLockingError returns an ErrLockedMemory for a host that forbids mlock regardless of the limit.
func forbiddenLockingError(err error) error {
	return problem.WithFix(
		fmt.Errorf("%w: the limit allows it, and this host or container does not: %w", ErrLockedMemory, err),
		"CAP_IPC_LOCK for the container (systemd-nspawn --capability=CAP_IPC_LOCK), or no filter of system calls that "+
			"refuses mlock")
}

// lockedMemoryNeeded returns the maximum number of bytes that must be locked. That is one page for each secret, two
// plaintexts while a file is encrypted or decrypted, and sparePages. Guard pages are not locked.
func lockedMemoryNeeded(buffers int) int {
	return (buffers+sparePages)*os.Getpagesize() + 2*roundToPages(maxPlaintext)
}

// memlockError returns an ErrLockedMemory with the cause and the fix. If the limit is high enough, the cause
// is another restriction, as in some containers.
func memlockError(err error, limit uint64, need int) error {
	kib := (need + 1023) / 1024
	if limit >= uint64(need) {
		return forbiddenLockingError(err)
	}
	return problem.WithFixAfter(
		fmt.Errorf("%w: %d KiB are allowed and %d KiB needed", ErrLockedMemory, limit/1024, kib),
		"; ", "set LimitMEMLOCK={}K in the service's unit, or run {}", kib, problem.Here("ulimit -l {1}", kib))
}

// tryLock tests whether size bytes of memory can be locked, and releases them again.
func tryLock(size int) error {
	// Read-only pages count towards the limit too, and the kernel does not have to allocate and clear them.
	memory, err := unix.Mmap(-1, 0, size, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	err = unix.Mlock(memory)
	if unmapErr := unix.Munmap(memory); err == nil { // Munmap also unlocks
		err = unmapErr
	}
	return err
}
