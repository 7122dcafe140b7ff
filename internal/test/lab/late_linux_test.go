package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// At boot, a directory service, a mount or a package may provide accounts and folders after the agent has started.
func TestAgentUsesAccountsAndFoldersThatAppearLater(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	if os.Geteuid() != 0 || exec.CommandContext(t.Context(), "unshare", "--mount", "true").Run() != nil {
		missing.SkipPrivilegedf(t, "mounts cannot be made here")
	}
	const id = 61500
	l, n := newAgent(t)
	etc, folder := l.PathOf("etc"), l.PathOf("late")
	must(t, os.Mkdir(etc, 0o755))
	n.Prefix = append([]string{"unshare", "--mount"}, inShell("mount --bind "+etc+" /etc")...)
	n.Flags = []string{
		"--local-group", "late", "--handler-user", "late", "--handler-writable", folder,
		"--event-handler", "user:go=id -u > " + folder + "/id",
	}
	must(t, l.Start(t.Context(), n))
	n.Prefix = nil
	if status, _ := l.Ask(t.Context(), n.Name, n, "status"); !strings.Contains(status, "local-group") {
		t.Errorf("status prints %q, want a warning about local-group", status)
	}
	_, err := l.Ask(t.Context(), n.Name, n, "event", "--no-wait", "go")
	must(t, err)

	must(t, os.WriteFile(etc+"/passwd", fmt.Appendf(nil, "late:x:%d:%[1]d::/:/bin/sh\n", id), 0o644))
	must(t, os.WriteFile(etc+"/group", fmt.Appendf(nil, "late:x:%d:\n", id), 0o644))
	// The handler runs only once, so the folder must have its owner when it appears.
	must(t, os.Mkdir(folder+".new", 0o755))
	must(t, os.Chown(folder+".new", id, id))
	must(t, os.Rename(folder+".new", folder))
	must(t, Await(t.Context(), func(ctx context.Context) error {
		if got, err := os.ReadFile(folder + "/id"); string(got) != fmt.Sprintln(id) {
			return fmt.Errorf("the handler wrote %q (%v), want %d", got, err, id)
		}
		if status, _ := l.Ask(ctx, n.Name, n, "status"); strings.Contains(status, "local-group") {
			return fmt.Errorf("status prints %q, want no warning about local-group", status)
		}
		return nil
	}))
	var socket syscall.Stat_t
	must(t, syscall.Stat(l.PathOf(n.Name+"/agent.sock"), &socket))
	if socket.Gid != id || socket.Mode&0o777 != 0o660 {
		t.Errorf("the socket has group %d and mode %o, want %d and 660", socket.Gid, socket.Mode&0o777, id)
	}
}
