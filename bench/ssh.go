package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/secgossip/secgossip/internal/test/lab"
)

const (
	sshdProgram = "/usr/sbin/sshd"

	// sshdPrelude gives an sshd its own /run and its own list of users, so that the machine stays unchanged. $0 is that
	// list.
	sshdPrelude = `mount -t tmpfs -o mode=755 run /run && mkdir /run/sshd && mount --bind "$0" /etc/passwd && exec "$@"`

	// sshUsers holds the only users of an sshd. The shell of the user bench reads no startup file.
	sshUsers = "root:*:0:0::/:/bin/sh\nsshd:*:59001:65534::/run/sshd:/usr/sbin/nologin\n" +
		"bench:*:65534:65534::/:/bin/sh\n"
)

// sshHosts is a group of sshd processes, each with an open connection of a client. They run without PAM.
type sshHosts struct {
	folder    string
	names     []string
	processes []*exec.Cmd
}

// whyNoSSH returns the reason why sshd cannot be measured, or an empty text.
func whyNoSSH() string {
	for _, program := range []string{sshdProgram, "ssh", "ssh-keygen", "unshare"} {
		if _, err := exec.LookPath(program); err != nil {
			return program + " is missing (Debian: openssh-server, openssh-client, util-linux)"
		}
	}
	if exec.Command("unshare", "--mount", "true").Run() != nil {
		return "its own users need root and a mount namespace"
	}
	return ""
}

// sshSetup describes the hosts to start.
type sshSetup struct {
	count int
	user  string

	environment func(host int) string       // returns the value of SetEnv; may be nil
	route       func(port int) (int, error) // returns the port that leads to a server's port; may be nil

	// prefix is the wrapper command for the network namespace that has address. Without them, servers use loopback.
	prefix  []string
	address string
}

func startSSHHosts(ctx context.Context, setup sshSetup) (_ *sshHosts, err error) {
	h := new(sshHosts)
	if h.folder, err = os.MkdirTemp("", "secgossip-ssh-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = h.stop()
		}
	}()
	if err := h.writeFiles(ctx); err != nil {
		return nil, err
	}
	setup.address = cmp.Or(setup.address, "127.0.0.1")
	config := ""
	for i := range setup.count {
		options := []string{"AllowUsers " + setup.user}
		if setup.environment != nil {
			options = append(options, "SetEnv "+setup.environment(i))
		}
		port, err := h.startServer(setup, options)
		if err == nil && setup.route != nil {
			port, err = setup.route(port)
		}
		if err != nil {
			return nil, err
		}
		h.names = append(h.names, fmt.Sprintf("web-%d", i+1))
		config += fmt.Sprintf("Host %s\nPort %d\n", h.names[i], port)
	}
	config += "Host *\nHostName " + setup.address + "\nHostKeyAlias bench\nBatchMode yes\nIdentitiesOnly yes\n" +
		fmt.Sprintf("User %s\nIdentityFile %s\nUserKnownHostsFile %s\n", setup.user, h.path("user"), h.path("known"))
	err = errors.Join(
		h.write("hosts", strings.Join(h.names, "\n")+"\n", 0o644), h.write("config", config, 0o644),
		h.write("config-open", config+"ControlPath "+h.path("%n.socket")+"\n", 0o644),
	)
	for _, name := range h.names {
		if err == nil {
			err = h.openConnection(ctx, name)
		}
	}
	return h, err
}

func (h *sshHosts) path(name string) string { return filepath.Join(h.folder, name) }

func (h *sshHosts) write(name, text string, mode os.FileMode) error {
	return errors.Join(os.WriteFile(h.path(name), []byte(text), mode), os.Chmod(h.path(name), mode))
}

// writeFiles creates the keys, the users and the script that the hosts run.
func (h *sshHosts) writeFiles(ctx context.Context) error {
	for _, key := range []string{"host", "user"} {
		generate := exec.CommandContext(ctx, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", h.path(key))
		if out, err := generate.CombinedOutput(); err != nil {
			return fmt.Errorf("ssh-keygen: %w: %s", err, out)
		}
	}
	hostKey, err := os.ReadFile(h.path("host.pub"))
	return errors.Join(
		err, os.Chmod(h.folder, 0o755), os.Chmod(h.path("user.pub"), 0o644),
		h.write("known", "bench "+string(hostKey), 0o644), h.write("passwd", sshUsers, 0o644),
		h.write("notes", "", 0o666), h.write("note", "#!/bin/sh\necho done >>"+h.path("notes")+"\n", 0o755),
	)
}

func (h *sshHosts) start(args ...string) error {
	process := exec.Command(args[0], args[1:]...)
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := process.Start(); err != nil {
		return err
	}
	h.processes = append(h.processes, process)
	return nil
}

// startServer starts an sshd on a free port.
func (h *sshHosts) startServer(setup sshSetup, options []string) (port int, err error) {
	probe, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	probe.Close()
	port = probe.Addr().(*net.TCPAddr).Port
	args := slices.Concat(setup.prefix, []string{"unshare", "--mount", "sh", "-c", sshdPrelude, h.path("passwd")})
	args = append(args, sshdProgram, "-D", "-E", h.path("log"), "-f", os.DevNull, "-h", h.path("host"))
	for _, option := range append(options,
		fmt.Sprintf("ListenAddress %s:%d", setup.address, port), "AuthorizedKeysFile "+h.path("user.pub"),
		"StrictModes no", "PidFile none", "UsePAM no", "PasswordAuthentication no", "DisableForwarding yes",
		"Subsystem sftp internal-sftp", "MaxStartups 100",
	) {
		args = append(args, "-o", option)
	}
	return port, h.start(args...)
}

// openConnection waits for the sshd of a host, and starts the ssh process that keeps a connection open.
func (h *sshHosts) openConnection(ctx context.Context, name string) error {
	await := func(args ...string) error {
		return eventually(ctx, func(ctx context.Context) error {
			if out, err := exec.CommandContext(ctx, "ssh", args...).CombinedOutput(); err != nil {
				return fmt.Errorf("ssh to %s: %w: %s", name, err, out)
			}
			return nil
		})
	}
	if err := await("-F", h.path("config"), name, "true"); err != nil {
		return err
	}
	if err := h.start("ssh", "-F", h.path("config-open"), "-M", "-N", name); err != nil {
		return err
	}
	return await("-F", h.path("config-open"), "-O", "check", name)
}

// config returns the path of the client's settings, with or without the open connections.
func (h *sshHosts) config(isOpen bool) string {
	if isOpen {
		return h.path("config-open")
	}
	return h.path("config")
}

func (h *sshHosts) ssh(ctx context.Context, isOpen bool) *exec.Cmd {
	return exec.CommandContext(ctx, "ssh", "-F", h.config(isOpen), h.names[0], h.path("note"))
}

func (h *sshHosts) pssh(ctx context.Context, isOpen bool) *exec.Cmd {
	return exec.CommandContext(ctx, "parallel-ssh", "-h", h.path("hosts"), "-x", "-F "+h.config(isOpen), h.path("note"))
}

func (h *sshHosts) ansible(ctx context.Context, isOpen bool) *exec.Cmd {
	command := exec.CommandContext(ctx, "ansible", "all", "-i", h.path("hosts"), "-m", "raw", "-a", h.path("note"))
	command.Env = append(os.Environ(), "ANSIBLE_HOME="+h.path("ansible"), "ANSIBLE_LOCAL_TEMP="+h.path("ansible"),
		fmt.Sprint("ANSIBLE_FORKS=", len(h.names)), "ANSIBLE_SSH_ARGS=-F "+h.config(isOpen), "LC_ALL=C.UTF-8")
	return command
}

// countRuns returns how often the hosts have run the script.
func (h *sshHosts) countRuns() (int, error) {
	lines, err := lab.ReadLines(h.path("notes"))
	return len(lines), err
}

// stop ends the connections and the servers.
func (h *sshHosts) stop() error {
	for _, process := range h.processes {
		_ = process.Process.Signal(syscall.SIGTERM) // fails only if the process has ended
	}
	for _, process := range h.processes {
		_ = process.Wait() // reports the signal
	}
	return os.RemoveAll(h.folder)
}
