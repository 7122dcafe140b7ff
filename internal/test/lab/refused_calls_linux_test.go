package lab

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refusal makes a system call fail. If value is not 0, only calls with that value in one argument fail.
type refusal struct {
	call         uint32
	errno        syscall.Errno
	index, value uint32
}

// weakHost describes a kernel that lacks system calls, or a container that refuses them.
type weakHost struct {
	name     string
	refusals []refusal
	missing  string // layer of the network process that `info` must show as missing
	// canSkipRun is true if the handler may lack a required layer, and then must not run.
	canSkipRun bool
}

func lack(call uint32) refusal { return refusal{call: call, errno: unix.ENOSYS} }
func deny(call uint32) refusal { return refusal{call: call, errno: unix.EPERM} }

func denyPrctl(option uint32) refusal { return refusal{unix.SYS_PRCTL, unix.EINVAL, 0, option} }

// weakHosts lists each optional system call. Without Landlock, an agent uses the calls for mounts.
func weakHosts() []weakHost {
	noLandlock := lack(unix.SYS_LANDLOCK_CREATE_RULESET)
	noErrata := refusal{unix.SYS_LANDLOCK_CREATE_RULESET, unix.EINVAL, 2, unix.LANDLOCK_CREATE_RULESET_ERRATA}
	tooDeep := refusal{call: unix.SYS_LANDLOCK_RESTRICT_SELF, errno: unix.E2BIG}
	noFilters := refusal{unix.SYS_SECCOMP, unix.EINVAL, 0, unix.SECCOMP_SET_MODE_FILTER}
	hosts := []weakHost{
		{"Landlock errata", []refusal{noErrata}, "", false},
		{"Landlock nested too deeply", []refusal{tooDeep}, "files", true},
		{"Landlock and unshare", []refusal{noLandlock, deny(unix.SYS_UNSHARE)}, "files", true},
		{"Landlock and mount", []refusal{noLandlock, deny(unix.SYS_MOUNT)}, "files", true},
		{"Landlock and umount2", []refusal{noLandlock, deny(unix.SYS_UMOUNT2)}, "files", true},
		{"Landlock and pivot_root", []refusal{noLandlock, deny(unix.SYS_PIVOT_ROOT)}, "", true},
		{"Landlock and chroot", []refusal{noLandlock, deny(unix.SYS_PIVOT_ROOT), deny(unix.SYS_CHROOT)}, "files", true},
		{"Landlock and mount_setattr", []refusal{noLandlock, lack(unix.SYS_MOUNT_SETATTR)}, "", os.Geteuid() != 0},
		{"seccomp", []refusal{lack(unix.SYS_SECCOMP)}, "system calls", true},
		{"seccomp filters", []refusal{noFilters}, "system calls", true},
		{"no_new_privs", []refusal{denyPrctl(unix.PR_SET_NO_NEW_PRIVS)}, "privileges", true},
		{"bounding set", []refusal{denyPrctl(unix.PR_CAPBSET_DROP)}, "", true},
		{"securebits", []refusal{denyPrctl(unix.PR_SET_SECUREBITS)}, "", true},
		{"ambient capabilities", []refusal{denyPrctl(unix.PR_CAP_AMBIENT)}, "", true},
		{"timer slack", []refusal{denyPrctl(unix.PR_SET_TIMERSLACK)}, "", false},
		{"dumpable", []refusal{denyPrctl(unix.PR_SET_DUMPABLE)}, "memory", true},
		{"reading dumpable", []refusal{denyPrctl(unix.PR_GET_DUMPABLE)}, "memory", true},
		{"parent death signal", []refusal{denyPrctl(unix.PR_SET_PDEATHSIG)}, "lifetime", true},
		{"mlock denied", []refusal{deny(unix.SYS_MLOCK)}, "memory", false},
		{"mlock absent", []refusal{lack(unix.SYS_MLOCK)}, "memory", false},
		{"netlink", []refusal{{unix.SYS_SOCKET, unix.EAFNOSUPPORT, 0, unix.AF_NETLINK}}, "netlink", false},
		{"capset", []refusal{deny(unix.SYS_CAPSET)}, "", true},
		{"memfd_create", []refusal{lack(unix.SYS_MEMFD_CREATE)}, "", true},
	}
	for name, one := range map[string]refusal{
		"landlock_create_ruleset": noLandlock,
		"landlock_add_rule":       deny(unix.SYS_LANDLOCK_ADD_RULE),
		"landlock_restrict_self":  deny(unix.SYS_LANDLOCK_RESTRICT_SELF),
	} {
		hosts = append(hosts, weakHost{name, []refusal{one}, "", os.Geteuid() != 0})
	}
	for name, one := range map[string]refusal{
		"unshare": deny(unix.SYS_UNSHARE), "mount": deny(unix.SYS_MOUNT), "clone3": lack(unix.SYS_CLONE3),
		"pidfd_open": lack(unix.SYS_PIDFD_OPEN), "pidfd_send_signal": deny(unix.SYS_PIDFD_SEND_SIGNAL),
		"close_range": lack(unix.SYS_CLOSE_RANGE), "openat2": lack(unix.SYS_OPENAT2),
		"faccessat2": deny(unix.SYS_FACCESSAT2), "statx": lack(unix.SYS_STATX), "madvise": lack(unix.SYS_MADVISE),
		"inotify_init1": lack(unix.SYS_INOTIFY_INIT1), "getxattr": lack(unix.SYS_GETXATTR),
		"sysinfo": lack(unix.SYS_SYSINFO), "sched_getaffinity": lack(unix.SYS_SCHED_GETAFFINITY),
		"fallocate": {call: unix.SYS_FALLOCATE, errno: unix.EOPNOTSUPP}, "adjtimex": deny(unix.SYS_ADJTIMEX),
		"renameat2": lack(unix.SYS_RENAMEAT2), "getrandom": lack(unix.SYS_GETRANDOM), "uname": lack(unix.SYS_UNAME),
		"IP_PKTINFO":  {unix.SYS_SETSOCKOPT, unix.ENOPROTOOPT, 2, unix.IP_PKTINFO},
		"UDP options": {unix.SYS_SETSOCKOPT, unix.ENOPROTOOPT, 1, unix.SOL_UDP},
		"IPv6":        {unix.SYS_SOCKET, unix.EAFNOSUPPORT, 0, unix.AF_INET6},
	} {
		hosts = append(hosts, weakHost{name, []refusal{one}, "", false})
	}
	slices.SortFunc(hosts, func(a, b weakHost) int { return strings.Compare(a.name, b.name) })
	return hosts
}

// weakHostVariable makes the test binary a wrapper, which executes its arguments on the weak host of that name.
const weakHostVariable = "TEST_WEAK_HOST"

func TestAgentStaysAMemberIfAnOptionalSystemCallFails(t *testing.T) {
	if name := os.Getenv(weakHostVariable); name != "" {
		t.Fatal(execOnWeakHost(name, flag.Args()))
	}
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	l, keeper := newAgent(t)
	must(t, l.IssueNode(t.Context(), keeper.Name, "web-2"))
	must(t, l.Start(t.Context(), keeper))
	allowed, forbidden := l.Output("web-2"), l.Output("forbidden")
	must(t, errors.Join(l.Handlers.Create(allowed), os.Mkdir(forbidden, 0o777), os.Chmod(forbidden, 0o777)))
	must(t, l.WriteProgram("try", fmt.Sprintf("#!/bin/sh\ntouch %s/file\ncat > %s\n", forbidden, allowed)))
	flags := []string{
		"--join", keeper.Gossip, "--event-handler", "user:try=" + l.Program("try"), "--handler-writable", allowed,
	}
	wrapper := []string{os.Args[0], "-test.run=^" + t.Name() + "$", "--"}
	for _, host := range weakHosts() {
		t.Run(host.name, func(t *testing.T) {
			n := &Node{Name: "web-2", Flags: flags}
			n.Prefix = append([]string{"env", weakHostVariable + "=" + host.name}, wrapper...)
			defer func() {
				if err := n.Kill(); err != nil || t.Failed() {
					log, _ := os.ReadFile(l.Log(n.Name))
					t.Errorf("%v; the log is:\n%s", err, log)
				}
			}()
			must(t, l.Start(t.Context(), n))
			n.Prefix = nil
			must(t, l.AwaitAlive(t.Context(), keeper.Name, []*Node{keeper, n}))
			info, err := l.Info(t.Context(), keeper.Name, n)
			must(t, err)
			got := info["confinement"][host.missing]
			if host.missing != "" && !strings.HasPrefix(got, "enforced: false") {
				t.Errorf("info shows the layer %s as %q, want it to be missing", host.missing, got)
			}
			must(t, awaitRunOrRefusal(t.Context(), l, n, host))
			log, _ := os.ReadFile(l.Log(n.Name))
			if host.missing == "lifetime" && !bytes.Contains(log, []byte("PDEATH")) {
				t.Error("the log does not name PR_SET_PDEATHSIG, want it as the fix for the handler")
			}
			if _, err := os.Stat(forbidden + "/file"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the handler wrote outside its writable paths (%v)", err)
			}
		})
	}
}

// awaitRunOrRefusal fires an event, and waits until the handler of n has run. If the host may skip the run, a
// degraded handler ends the wait too.
func awaitRunOrRefusal(ctx context.Context, l *Lab, n *Node, host weakHost) error {
	if _, err := l.Ask(ctx, "web-1", n, "event", "--no-wait", "try", host.name); err != nil {
		return err
	}
	return Await(ctx, func(ctx context.Context) error {
		if got, _ := os.ReadFile(l.Output(n.Name)); string(got) == host.name+"\n" {
			return nil
		}
		var list struct{ Handlers []struct{ Degraded string } }
		err := l.AskJSON(ctx, &list, "web-1", n, "handlers")
		if host.canSkipRun && len(list.Handlers) == 1 && list.Handlers[0].Degraded != "" {
			return nil
		}
		return fmt.Errorf("the handler has not run: %+v (%v)", list, err)
	})
}

// execOnWeakHost installs a seccomp filter with the refusals of a host, and executes argv.
func execOnWeakHost(name string, argv []string) error {
	const load, ifEqual, leave = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_RET
	var filter []unix.SockFilter
	for _, host := range weakHosts() {
		for _, r := range host.refusals {
			offset, value := 16+8*r.index, r.value // see struct seccomp_data in seccomp(2)
			if r.value == 0 {
				offset, value = 0, r.call
			}
			if host.name == name {
				filter = append(filter, []unix.SockFilter{
					{Code: load}, {Code: ifEqual, K: r.call, Jf: 3},
					{Code: load, K: offset}, {Code: ifEqual, K: value, Jf: 1},
					{Code: leave, K: unix.SECCOMP_RET_ERRNO | uint32(r.errno)},
				}...)
			}
		}
	}
	filter = append(filter, unix.SockFilter{Code: leave, K: unix.SECCOMP_RET_ALLOW})
	runtime.LockOSThread() // the filter applies to this thread, which executes the program
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}
	return syscall.Exec(argv[0], argv, os.Environ())
}
