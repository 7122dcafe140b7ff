//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// moveRoot creates a home and moves its root key to a backup. It returns the home, the backup and the
// passphrase file.
func moveRoot(t *testing.T) (at homedir.Home, backup, pass string) {
	t.Helper()
	if testing.Short() {
		t.Skip("derives keys from passphrases at their real cost, which takes seconds")
	}
	dir := t.TempDir()
	at, pass, backup = homedir.Home(filepath.Join(dir, "web-1")), filepath.Join(dir, "pass"), filepath.Join(dir, "root.backup")
	check(t, os.WriteFile(pass, []byte(passphrase+"\n"), 0o600))
	check(t, at.Init(t.Context(), homedir.InitRequest{Cluster: "demo", Node: "web-1", Passphrase: []byte(passphrase)}, time.Now()))
	if out, err := exec.Command("secgossip", "--home", string(at), "pki", "move-root", backup, "--passphrase-file", pass).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return at, backup, pass
}

// interrupt starts a command and waits until it has written a secret. Then it sends SIGINT and SIGQUIT until the command ends.
func interrupt(t *testing.T, hasSecret func() bool, args ...string) {
	t.Helper()
	command := exec.Command("secgossip-unabridged", args...)
	check(t, command.Start())
	ended := make(chan error, 1)
	go func() { ended <- command.Wait() }()
	for !hasSecret() {
		select {
		case err := <-ended:
			t.Fatalf("the command wrote no secret: %v", err)
		case <-time.After(time.Millisecond):
		}
	}
	for {
		_ = command.Process.Signal(syscall.SIGINT) // fails if the command has just ended
		_ = command.Process.Signal(syscall.SIGQUIT)
		select {
		case <-ended:
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// The test needs no agent, because the command signs with the root key before it connects.
func TestInterruptedBanLeavesNoRootOnTheHost(t *testing.T) {
	at, backup, pass := moveRoot(t)
	interrupt(t, at.HasRoot, "--home", string(at), "--rpc-addr", freeAddress(t), "ban", "node", "web-2", "--root-file", backup, "--passphrase-file", pass)
	if at.HasRoot() {
		t.Error("after Ctrl-C the key of the cluster's root is still on this host")
	}
}

func TestInterruptedCommandLeavesNoKeysOfANewHome(t *testing.T) {
	at, backup, pass := moveRoot(t)
	made := filepath.Join(t.TempDir(), "new")
	for name, args := range map[string][]string{
		"init":      {"--home", made, "init", "--cluster", "other", "--node", "web-1", "--passphrase-file", pass},
		"pki issue": {"--home", string(at), "pki", "issue", "node", "web-3", "--role", "keeper", "--out", made, "--root-file", backup, "--passphrase-file", pass},
		"restore":   {"--home", made, "restore", backup, "--passphrase-file", pass},
	} {
		t.Run(name, func(t *testing.T) {
			hasDraft := func() bool { _, err := os.Stat(made + ".new"); return err == nil }
			interrupt(t, hasDraft, args...)
			if hasDraft() || at.HasRoot() {
				t.Errorf("keys are left: in the new home %t, the root %t", hasDraft(), at.HasRoot())
			}
			check(t, os.RemoveAll(made)) // the signal may have arrived after the home was complete
		})
	}
}

// After SIGKILL, the command cannot remove the root key itself.
func TestRootOfAKilledCommandIsRemovedByTheNextCommand(t *testing.T) {
	at, backup, pass := moveRoot(t)
	ban := []string{"--home", string(at), "--rpc-addr", freeAddress(t), "ban", "node", "web-2", "--root-file", backup, "--passphrase-file", pass}
	killed := exec.Command("secgossip", ban...)
	check(t, killed.Start())
	for deadline := time.Now().Add(time.Minute); !at.HasRoot(); {
		if time.Now().After(deadline) {
			t.Fatal("the root was never in the home")
		}
	}
	check(t, killed.Process.Kill())
	_ = killed.Wait()
	if !at.HasRoot() {
		t.Skip("the command had removed the root")
	}
	if out, err := exec.Command("secgossip", ban...).CombinedOutput(); err == nil || at.HasRoot() {
		t.Errorf("%v: %s\nthe root is in the home: %t, want false, and an error because no agent runs", err, out, at.HasRoot())
	}
}
