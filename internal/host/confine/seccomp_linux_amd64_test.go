package confine

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Threat L08: the x32 calls are the same calls under other numbers. Few kernels support them, so this test
// interprets the filter itself.
func TestForeignCallsAreRefused(t *testing.T) {
	for name, row := range map[string]struct {
		arch, number uint32
		want         uint32
	}{
		"native":             {nativeArch, unix.SYS_GETPID, unix.SECCOMP_RET_ALLOW},
		"native mount":       {nativeArch, unix.SYS_MOUNT, refusal(unix.EPERM)},
		"x32":                {nativeArch, 1<<30 | unix.SYS_GETPID, refusal(unix.ENOSYS)},
		"x32 mount":          {nativeArch, 1<<30 | unix.SYS_MOUNT, refusal(unix.ENOSYS)},
		"i386":               {unix.AUDIT_ARCH_I386, 20, refusal(unix.ENOSYS)},
		"i386 mount":         {unix.AUDIT_ARCH_I386, 21, refusal(unix.ENOSYS)},
		"number of all bits": {nativeArch, 1<<32 - 1, refusal(unix.ENOSYS)},
		"arm under its arch": {unix.AUDIT_ARCH_AARCH64, unix.SYS_GETPID, refusal(unix.ENOSYS)},
	} {
		if got := evalFilter(t, new(Policy).buildFilter(false), row.arch, row.number); got != row.want {
			t.Errorf("%s: the verdict is %#x, want %#x", name, got, row.want)
		}
	}
}

// The test's kernel has no newer calls, so this test interprets the filter itself.
func TestCallsThatAreNewerThanTheBuildAreRefused(t *testing.T) {
	for number, want := range map[uint32]uint32{
		lastKnownCall:     unix.SECCOMP_RET_ALLOW,
		lastKnownCall + 1: refusal(unix.ENOSYS),
		1<<30 - 1:         refusal(unix.ENOSYS),
	} {
		if got := evalFilter(t, new(Policy).buildFilter(false), nativeArch, number); got != want {
			t.Errorf("call %d: the verdict is %#x, want %#x", number, got, want)
		}
	}
}

// Threat L12.
func TestOnlyAPolicyForProgramsAllowsTheirCalls(t *testing.T) {
	for _, number := range []uint32{
		unix.SYS_EXECVE, unix.SYS_EXECVEAT, unix.SYS_UNSHARE, unix.SYS_PERSONALITY, unix.SYS_NAME_TO_HANDLE_AT, unix.SYS_TRUNCATE, unix.SYS_OPENAT2,
	} {
		for _, canRun := range []bool{true, false} {
			f := Policy{CanRunPrograms: canRun, CanUseNetwork: true, LandlockABI: TruncateABI}.buildFilter(false)
			if got := evalFilter(t, f, nativeArch, number); (got == unix.SECCOMP_RET_ALLOW) != canRun {
				t.Errorf("call %d, CanRunPrograms %t: the verdict is %#x, want that it is allowed: %[2]t", number, canRun, got)
			}
		}
	}
}

func refusal(errno unix.Errno) uint32 { return unix.SECCOMP_RET_ERRNO | uint32(errno) }

// evalFilter interprets a filter like the kernel, for a call whose arguments are all zero.
func evalFilter(t *testing.T, f filter, arch, number uint32) uint32 {
	t.Helper()
	var loaded uint32
	for at := 0; at < len(f); at++ {
		i := f[at]
		jump := func(holds bool) {
			if holds {
				at += int(i.Jt)
			} else {
				at += int(i.Jf)
			}
		}
		switch i.Code {
		case unix.BPF_LD | unix.BPF_W | unix.BPF_ABS:
			loaded = map[uint32]uint32{dataNumber: number, dataArch: arch}[i.K]
		case unix.BPF_ALU | unix.BPF_AND | unix.BPF_K:
			loaded &= i.K
		case unix.BPF_RET | unix.BPF_K:
			return i.K
		case unix.BPF_JMP | unix.BPF_JA:
			at += int(i.K)
		case unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K:
			jump(loaded == i.K)
		case unix.BPF_JMP | unix.BPF_JGE | unix.BPF_K:
			jump(loaded >= i.K)
		case unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K:
			jump(loaded&i.K != 0)
		default:
			t.Fatalf("instruction %d has code %#x", at, i.Code)
		}
	}
	t.Fatal("the filter ends without a verdict")
	return 0
}
