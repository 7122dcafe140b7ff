package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/confine"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/keyring"
)

// newConfineFunc returns a function that drops privileges on all threads of this process. The function
// switches to another user if order.Switch is set. It drops all capabilities, forbids new privileges, and
// protects the memory from other processes. It restricts files and system calls as far as the kernel allows.
// Finally it reads the state back from the kernel and fails on any difference.
//
// The function must run on a thread that lives as long as the process.
func newConfineFunc(order *link.StartConfig) confineFunc {
	return newConfineFuncForABI(order, confine.LandlockABI())
}

// newConfineFuncForABI is like newConfineFunc, but assumes the given Landlock ABI version.
func newConfineFuncForABI(order *link.StartConfig, abi int) confineFunc {
	return func(socketFolder string) ([]handler.Layer, error) {
		_, dir := foldersOf(order)
		policy := confine.Policy{CanUseNetwork: true, LandlockABI: abi}
		var files fileLayer
		if order.SwitchUser {
			if err := dir.SetOwners(order.UID, order.GID); err != nil {
				err = fmt.Errorf("changing the owner of %s to user %d: %w", dir, order.UID, err)
				if errors.Is(err, fs.ErrPermission) {
					err = &home.Problem{Err: err, Next: rootCapabilitiesHint}
				}
				return nil, err
			}
			if order.OwnMounts {
				files = mountFiles(order, socketFolder)
			}
			if err := switchUser(order.UID, order.GID); err != nil {
				return nil, err
			}
		}
		bounding, err := dropCapabilities()
		if err != nil {
			return nil, err
		}
		// A change of user resets the parent death signal and the settings of keyring.Harden.
		if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
			return nil, fmt.Errorf("parent death signal: %w", err)
		}
		if err := keyring.Harden(maxLockedBuffers); err != nil {
			return nil, err
		}
		if abi > 0 {
			if err := restrictFiles(policy, order, socketFolder); err != nil {
				return nil, err
			}
			files = fileLayer{mechanism: "Landlock"}
		}
		_, calls := policy.RestrictCalls()
		if abi > 0 && abi < confine.TruncateABI {
			files = fileLayer{mechanism: "Landlock and seccomp", problem: calls}
		}
		if err := verifyConfinement(order, calls == nil); err != nil {
			return nil, fmt.Errorf("cannot verify that privileges were dropped: %w", err)
		}
		return layersOf(order, bounding, files, calls), nil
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
		return &home.Problem{
			Err:  fmt.Errorf("switching to user %d: %w", uid, err),
			Next: rootCapabilitiesHint,
		}
	}
	return nil
}

const rootCapabilitiesHint = "an agent that is root needs CAP_SETUID, CAP_SETGID, CAP_CHOWN and CAP_FOWNER; or start it as an ordinary user"

// memlockLimit is the RLIMIT_MEMLOCK in bytes that switchUser requests. It equals the default of systemd.
const memlockLimit = 8 << 20

// dropCapabilities drops the capabilities of all threads, and reports whether the bounding set is empty. An
// unprivileged user has capabilities only if a service manager has granted them.
func dropCapabilities() (bounding bool, err error) {
	if err := confine.ForbidNewPrivileges(); err != nil {
		return false, err
	}
	if differs, err := findThreadMismatch(map[string]string{"CapPrm": noCapabilities, "CapInh": noCapabilities}); err != nil {
		return false, err
	} else if differs != "" {
		// The process has inherited capabilities from the runner or a service manager.
		if err := confine.ClearCapabilities(); err != nil {
			return false, err
		}
	}
	differs, err := findThreadMismatch(map[string]string{"CapBnd": noCapabilities})
	return differs == "", err
}

const noCapabilities = "0000000000000000"

// verifyConfinement checks that the kernel reports the expected user, capabilities and seccomp mode for every
// thread. It also checks that core dumps are disabled.
func verifyConfinement(order *link.StartConfig, filtered bool) error {
	want := map[string]string{"NoNewPrivs": "1", "CapInh": noCapabilities, "CapPrm": noCapabilities, "CapEff": noCapabilities, "CapAmb": noCapabilities}
	if order.SwitchUser {
		want["Uid"] = fmt.Sprintf("%d %[1]d %[1]d %[1]d", order.UID)
		want["Gid"] = fmt.Sprintf("%d %[1]d %[1]d %[1]d", order.GID)
		want["Groups"] = ""
	}
	if filtered {
		want["Seccomp"] = "2"
	}
	if differs, err := findThreadMismatch(want); err != nil {
		return err
	} else if differs != "" {
		return fmt.Errorf("%s is not %q on every thread", differs, want[differs])
	}
	if dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0); err != nil || dumpable != 0 {
		return fmt.Errorf("dumpable is %d (%v)", dumpable, err)
	}
	var core unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &core); err != nil || core.Max != 0 {
		return fmt.Errorf("core dumps of %d bytes are allowed (%v)", core.Max, err)
	}
	return nil
}

// findThreadMismatch compares the /proc status file of every thread with want. It returns the name of a field
// that differs or is missing, or "" if all fields match.
func findThreadMismatch(want map[string]string) (field string, err error) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return "", err
	}
	for _, thread := range threads {
		status, err := os.ReadFile(filepath.Join("/proc/self/task", thread.Name(), "status"))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			continue // the thread has exited
		}
		if err != nil {
			return "", err
		}
		text := string(status)
		for field, value := range want {
			_, rest, isThere := strings.Cut(text, "\n"+field+":")
			line, _, _ := strings.Cut(rest, "\n")
			if !isThere || strings.Join(strings.Fields(line), " ") != value {
				return field, nil
			}
		}
	}
	return "", nil
}

// layersOf returns the status of each sandbox mechanism of this process, for `secgossip info`.
func layersOf(order *link.StartConfig, bounding bool, files fileLayer, calls error) []handler.Layer {
	layer := func(name string, enforced bool, yes, no string) handler.Layer {
		if enforced {
			return handler.Layer{Name: name, Enforced: true, Detail: yes}
		}
		return handler.Layer{Name: name, Detail: no}
	}
	return []handler.Layer{
		layer("user", order.SwitchUser, fmt.Sprintf("user %d, group %d, no other groups", order.UID, order.GID),
			"the user that started the agent, because that is not root"),
		layer("privileges", true, "no new privileges, no capabilities", ""),
		layer("bounding set", bounding, "empty", "left as it was"),
		layer("memory", true, "not traceable, no core dumps", ""),
		layer("files", files.isEnforced(), files.mechanism+": the keyring, state/ and what names need", files.missingText()),
		layer("system calls", calls == nil, "no programs, mounts, namespaces, tracing or io_uring", fmt.Sprint(calls)),
	}
}
