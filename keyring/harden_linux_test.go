package keyring

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestHardenDisablesDumpsAndRaisesLockLimit(t *testing.T) {
	if !inChild(t) {
		return
	}
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &before); err != nil {
		t.Fatal(err)
	}
	soft := before
	soft.Cur = min(soft.Max, uint64(os.Getpagesize()))
	if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &soft); err != nil {
		t.Fatal(err)
	}
	if err := Harden(4); errors.Is(err, ErrLockedMemory) {
		missing.Skipf(t, "this machine allows too little: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	if got := must(unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0))(t); got != 0 {
		t.Errorf("dumpable: got %d, want 0", got)
	}
	var core, memlock unix.Rlimit
	if err := errors.Join(unix.Getrlimit(unix.RLIMIT_CORE, &core), unix.Getrlimit(unix.RLIMIT_MEMLOCK, &memlock)); err != nil {
		t.Fatal(err)
	}
	if core != (unix.Rlimit{}) {
		t.Errorf("core size: got %v, want 0", core)
	}
	if memlock.Cur != before.Max || memlock.Max != before.Max {
		t.Errorf("locked memory: got %v, want the soft limit raised to %d", memlock, before.Max)
	}
}

// At the limit, memguard would destroy all secrets and panic.
func TestLimitOfLockedMemoryIsAnErrorNotAPanic(t *testing.T) {
	if !inChild(t) {
		return
	}
	runtime.LockOSThread() // capabilities belong to a thread
	dropLockCapability(t)
	limit := uint64(12 * os.Getpagesize())
	if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
		t.Fatal(err)
	}
	err := Harden(1)
	if !errors.Is(err, ErrLockedMemory) || !strings.Contains(err.Error(), "LimitMEMLOCK=") {
		t.Errorf("Harden: got %v, want ErrLockedMemory and what to set", err)
	}
	first := must(NewSecret())(t)
	var made int
	for ; made < 100; made++ {
		if _, err = NewSecret(); err != nil {
			break
		}
	}
	if !errors.Is(err, ErrLockedMemory) || made < 3 || made > 12 {
		t.Errorf("after %d secrets: got %v, want ErrLockedMemory after 3 to 12", made, err)
	}
	_, signingErr := NewSigningKey()
	_, agreementErr := NewAgreementKey()
	_, lockerErr := PassphraseLocker([]byte("correct horse"), 0)
	if err := errors.Join(signingErr, agreementErr, lockerErr); strings.Count(err.Error(), ErrLockedMemory.Error()) != 3 {
		t.Errorf("others: got %v, want ErrLockedMemory three times", err)
	}
	if _, err := first.Derive(nil, nil, 32); err != nil {
		t.Errorf("a secret made before: %v", err)
	}
	first.Destroy()
	if s, err := NewSecret(); err != nil {
		t.Errorf("after one was given back: %v", err)
	} else {
		s.Destroy()
	}
}

// dropLockCapability drops CAP_IPC_LOCK, so that the limit also applies to root.
func dropLockCapability(t *testing.T) {
	t.Helper()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		t.Fatal(err)
	}
	sets[0].Effective &^= 1 << unix.CAP_IPC_LOCK
	sets[0].Permitted &^= 1 << unix.CAP_IPC_LOCK
	sets[0].Inheritable &^= 1 << unix.CAP_IPC_LOCK
	if err := unix.Capset(&header, &sets[0]); err != nil {
		t.Fatal(err)
	}
}

// The kernel answers a limit of 0 with EPERM, like a filter of system calls.
func TestLimitOfZeroDoesNotAllowUnlockedMemory(t *testing.T) {
	if !inChild(t) {
		return
	}
	runtime.LockOSThread() // capabilities belong to a thread
	dropLockCapability(t)
	if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{}); err != nil {
		t.Fatal(err)
	}
	_, secretErr := NewSecret()
	for _, err := range []error{Harden(1), secretErr} {
		if !errors.Is(err, ErrLockedMemory) || errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("got %v, want ErrLockedMemory without ErrUnsupported", err)
		}
	}
}

func TestUnlockedMemoryIsWipedAndNeverExported(t *testing.T) {
	raw := []byte("secret")
	memory := lockedBuffer{&unlockedMemory{data: raw}}
	if _, err := memory.toMemguard(); !errors.Is(err, ErrLockedMemory) {
		t.Errorf("got %v, want ErrLockedMemory", err)
	}
	err := memory.useLockedBytes(func([]byte) error { return nil })
	if !errors.Is(err, ErrDestroyed) || string(raw) != string(make([]byte, len(raw))) {
		t.Errorf("got %q and %v, want zeros and ErrDestroyed", raw, err)
	}
}

func TestMemlockErrorNamesTheSetting(t *testing.T) {
	err := memlockError(unix.ENOMEM, 64<<10, 200<<10+1)
	for _, want := range []string{"64 KiB are allowed", "201 KiB needed", "LimitMEMLOCK=201K", "ulimit -l 201"} {
		if !errors.Is(err, ErrLockedMemory) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want %q in it", err, want)
		}
	}
	page := os.Getpagesize()
	if got, want := lockedMemoryNeeded(10)-lockedMemoryNeeded(0), 10*page; got != want {
		t.Errorf("ten buffers need %d bytes, want %d", got, want)
	}
	if got := roundToPages(1) + roundToPages(page) + roundToPages(page+1); got != 4*page {
		t.Errorf("pages: got %d bytes, want %d", got, 4*page)
	}
}

// Some containers forbid locking regardless of the limit.
func TestForbiddenLockingIsNotBlamedOnTheLimit(t *testing.T) {
	err := memlockError(unix.EPERM, unix.RLIM_INFINITY, 1<<20)
	if !errors.Is(err, ErrLockedMemory) || !errors.Is(err, unix.EPERM) || strings.Contains(err.Error(), "LimitMEMLOCK") {
		t.Errorf("got %v", err)
	}
	for _, want := range []string{"the limit allows it, and this host or container does not", "CAP_IPC_LOCK"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want %q in it", err, want)
		}
	}
}
