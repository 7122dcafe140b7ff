package netprocess

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/host/confine"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/keyring"
)

// newConfineFunc returns a function that drops privileges on all threads of this process. The function
// switches to another user if order.SwitchUser is set. It drops all capabilities, forbids new privileges, and
// protects the memory from other processes. It restricts files and system calls. If the kernel lacks or refuses a
// layer, the function reports that layer as missing. Finally it reads the state back from the kernel, and fails if
// a call has succeeded without effect.
//
// The function must run on a thread that lives as long as the process.
func newConfineFunc(order *link.StartConfig) confineFunc {
	return newConfineFuncForABI(order, confine.LandlockABI())
}

// newConfineFuncForABI is like newConfineFunc, but assumes the given Landlock ABI version.
func newConfineFuncForABI(order *link.StartConfig, abi int) confineFunc {
	return func(socketFolder string) ([]handler.Layer, error) {
		_, dir := homeAndStatePaths(order)
		policy := confine.Policy{CanUseNetwork: true, LandlockABI: abi}
		var files fileLayer
		if order.SwitchUser {
			if err := dir.SetOwners(order.UID, order.GID); err != nil {
				err = fmt.Errorf("changing the owner of %s to user %d: %w", dir, order.UID, err)
				if errors.Is(err, fs.ErrPermission) {
					err = problem.New(err, rootCapabilitiesHint)
				}
				return nil, err
			}
			if order.OwnMounts {
				files = fileLayer{"mounts of its own", mountFiles(policy, order, socketFolder)}
			}
			if err := switchUser(order.UID, order.GID); err != nil {
				return nil, err
			}
		}
		// An unprivileged user has capabilities only if a service manager has granted them.
		privileges := errors.Join(confine.ForbidNewPrivileges(), confine.ClearCapabilities())
		// A change of user resets the parent death signal and the settings of keyring.Harden.
		lifetime := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)
		memory := keyring.Harden(maxLockedBuffers)
		if memory == nil {
			memory = verifyMemoryProtection()
		}
		if memory != nil && !errors.Is(memory, errors.ErrUnsupported) {
			return nil, memory
		}
		if abi > 0 {
			files = fileLayer{"Landlock", restrictFiles(policy, order, socketFolder)}
		}
		_, calls := policy.InstallSeccompFilter()
		if abi > 0 && abi < confine.TruncateABI {
			files = fileLayer{"Landlock and seccomp", cmp.Or(files.problem, calls)}
		}
		if privileges == nil {
			privileges = verifyConfinement(order, calls == nil)
			if privileges != nil && !errors.Is(privileges, confine.ErrNotReported) {
				return nil, fmt.Errorf("cannot verify that privileges were dropped: %w", privileges)
			}
		}
		bounding := confine.VerifyThreads(false, map[string]string{"CapBnd": confine.NoCapabilities}) == nil
		layers := describeSandboxLayers(order, bounding, files, privileges, memory, calls)
		return append(layers, describeMissingFeatures(lifetime)...), nil
	}
}

// switchUser changes the user and group of this process, and drops all supplementary groups.
func switchUser(uid, gid int) error {
	// RLIMIT_MEMLOCK does not apply to root, but it will apply to the new user.
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		return fmt.Errorf("reading the limit of locked memory: %w", err)
	}
	if limit.Max < memlockLimit {
		limit = unix.Rlimit{Cur: memlockLimit, Max: memlockLimit}
		// This fails without CAP_SYS_RESOURCE. keyring.Harden checks later whether the limit is high enough.
		_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit)
	}
	// Package syscall applies these calls to all threads.
	err := syscall.Setgroups([]int{})
	if err == nil {
		err = syscall.Setresgid(gid, gid, gid)
	}
	if err == nil {
		err = syscall.Setresuid(uid, uid, uid)
	}
	if err != nil {
		return problem.New(fmt.Errorf("switching to user %d: %w", uid, err), rootCapabilitiesHint)
	}
	return nil
}

const rootCapabilitiesHint = "an agent that is root needs CAP_SETUID, CAP_SETGID, CAP_CHOWN and CAP_FOWNER, and " +
	"SELinux or AppArmor must allow them; or start it as an ordinary user"

// memlockLimit is the RLIMIT_MEMLOCK in bytes that switchUser requests. It equals the default of systemd.
const memlockLimit = 8 << 20

// verifyConfinement checks that the kernel reports the expected user, capabilities and seccomp mode for every thread.
func verifyConfinement(order *link.StartConfig, filtered bool) error {
	want := make(map[string]string)
	if order.SwitchUser {
		want["Uid"] = fmt.Sprintf("%d %[1]d %[1]d %[1]d", order.UID)
		want["Gid"] = fmt.Sprintf("%d %[1]d %[1]d %[1]d", order.GID)
		want["Groups"] = ""
	}
	return confine.VerifyThreads(filtered, want)
}

// verifyMemoryProtection checks that the kernel reports tracing and core dumps as disabled.
func verifyMemoryProtection() error {
	dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0)
	if err != nil {
		return fmt.Errorf("reading whether this process is traceable: %w%.0w", err, errors.ErrUnsupported)
	}
	if dumpable != 0 {
		return errors.New("this process is still traceable")
	}
	var core unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &core); err != nil || core.Max != 0 {
		return fmt.Errorf("core dumps of %d bytes are allowed (%v)", core.Max, err)
	}
	return nil
}

// describeMissingFeatures returns a layer for each kernel feature that is unavailable, so that the agent uses
// a fallback. lifetime is the error from setting the parent death signal.
func describeMissingFeatures(lifetime error) (missing []handler.Layer) {
	if lifetime != nil {
		missing = append(missing, handler.Layer{
			Name: "lifetime", Detail: fmt.Sprintf("no parent death signal (%v); ends when its link closes", lifetime),
		})
	}
	if _, err := net.InterfaceAddrs(); err != nil {
		missing = append(missing, handler.Layer{
			Name: "netlink", Detail: fmt.Sprintf("%v; the agent finds only its IPv4 addresses", err),
		})
	}
	return missing
}

// describeSandboxLayers returns the status of each sandbox mechanism of this process, for `secgossip info`.
func describeSandboxLayers(
	order *link.StartConfig, bounding bool, files fileLayer, privileges, memory, calls error,
) []handler.Layer {
	layer := func(name string, enforced bool, yes, no string) handler.Layer {
		if enforced {
			return handler.Layer{Name: name, Enforced: true, Detail: yes}
		}
		return handler.Layer{Name: name, Detail: no}
	}
	return []handler.Layer{
		layer("user", order.SwitchUser, fmt.Sprintf("user %d, group %d, no other groups", order.UID, order.GID),
			"the user that started the agent, because that is not root"),
		layer("privileges", privileges == nil, "no new privileges, no capabilities", fmt.Sprint(privileges)),
		layer("bounding set", bounding, "empty", "left as it was"),
		layer("memory", memory == nil, "not traceable, no core dumps", fmt.Sprint(memory)),
		layer("files", files.isEnforced(),
			files.mechanism+": the keyring, state/ and what names need", files.notEnforcedReason()),
		layer("system calls", calls == nil, "no programs, mounts, namespaces, tracing or io_uring", fmt.Sprint(calls)),
	}
}
