package action

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/handler/internal/capture"
	"github.com/secgossip/secgossip/internal/parse/cmdline"
)

// prelude precedes the command of an action with a user. The shell enters the home itself, so that root follows no link
// of that user.
const prelude = "umask 022; cd 2>/dev/null || cd /; "

// errorTrap makes bash print the line at which -e stops the command, because programs such as grep fail silently.
// The trap skips subshells, and the enclosing eval, whose line is always 1. Only the command may set -E, because its
// own trap then runs in each $(...).
const errorTrap = `[ -z "$BASH" ] || trap '` +
	`[[ $- != *e* || $BASH_SUBSHELL != 0 || $BASH_COMMAND = *` + cmdline.Variable + `* ]] || ` +
	`echo "the action stopped at line $LINENO" >&2' ERR; `

// argumentVariable passes the argument to the shell, and argumentPrelude moves it to $1. The shell never parses the
// argument, and exits if it is empty.
const (
	argumentVariable = "SECGOSSIP_ARGUMENT"
	argumentPrelude  = `set -- "${` + argumentVariable + `:?}"; unset ` + argumentVariable + "; "
)

// runAsUser runs an action that has a user, after any earlier run of that action has finished.
func (a Action) runAsUser(ctx context.Context) Report {
	account, err := FindAccount(a.User)
	if err != nil {
		return NotRun("not run: " + err.Error())
	}
	if err := a.CheckAccount(account); err != nil { // the account may have changed since the agent's check
		return NotRun("not run: " + err.Error())
	}
	cmd := newShellCommand(ctx, chooseShell())
	text := prelude
	if strings.Contains(a.Line, "\n") {
		text += errorTrap
	}
	if a.TakesArgument() {
		text += argumentPrelude
		cmd.Env = append(cmd.Env, argumentVariable+"="+a.Argument)
	}
	cmd.Env = append(cmd.Env, cmdline.FormatVariable(text, a.Line))
	cmd.Env = append(cmd.Env, "HOME="+account.Home, "USER="+account.Name, "LOGNAME="+account.Name)
	if !account.IsCurrent() {
		cmd.SysProcAttr.Credential = account.newCredential()
	}
	if a.Script != "" {
		file, err := os.Open(a.Script)
		if err != nil {
			return NotRun("not run: " + err.Error())
		}
		defer file.Close()
		cmd.ExtraFiles = []*os.File{file}
	}
	stdout := &capture.Collector{MaxWhole: a.MaxAnswer}
	stderr := new(capture.Collector)
	a.publishOutput(func() (_, _ capture.Output) { return stdout.Output(), stderr.Output() })
	report := a.runCommand(ctx, cmd, stdout, stderr)
	report.Stdout = stdout.Output()
	report.Stderr = stderr.Output()
	report.Answer = stdout.Whole()
	return report
}

// leaveSessionKeyring gives this thread an empty session keyring if cmd runs as another user. A child keeps the keyring
// when it changes its user, and could read root's keys; see session-keyring(7).
func leaveSessionKeyring(cmd *exec.Cmd) error {
	if cmd.SysProcAttr.Credential == nil {
		return nil
	}
	_, err := unix.KeyctlInt(unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0)
	if err == nil || err == unix.ENOSYS || err == unix.EPERM { // without keyctl(2), the command cannot read keys either
		return nil
	}
	return fmt.Errorf("cannot create a session keyring: %w", err)
}

// chooseShell returns bash if the host has it. dash misreads `source`, `&>` and `{a,b}`, and may still exit with 0.
func chooseShell() string {
	for _, path := range []string{"/bin/bash", "/usr/bin/bash", "/usr/local/bin/bash"} {
		if _, err := exec.LookPath(path); err == nil {
			return path
		}
	}
	return "/bin/sh"
}

func (a Account) newCredential() *syscall.Credential {
	ids := &syscall.Credential{Uid: uint32(a.UID), Gid: uint32(a.GID)}
	for _, group := range a.Groups {
		ids.Groups = append(ids.Groups, uint32(group))
	}
	return ids
}
