package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// The logins of the hosts, each of which has another package manager. dana's sudo asks for the password.
const (
	debLogin, rpmLogin, tarLogin = "root@10.9.0.1", "deploy@10.9.0.2", "dana@10.9.0.3"
	allLogins                    = debLogin + "," + rpmLogin + "," + tarLogin
	password                     = "a word for sudo"
)

// fleet holds three bare hosts with sshd and sudo, and a laptop that has the program and the folder `packages`.
type fleet struct {
	deb, rpm, tar, laptop *machine.Machine
}

func newFleet(t *testing.T) fleet {
	archive := find(t, ".tar.gz")
	for _, program := range []string{"/usr/sbin/sshd", "sudo", "rpm"} {
		if _, err := exec.LookPath(program); err != nil {
			missing.SkipPrivilegedf(t, "a bare host has what is installed here: %v", err)
		}
	}
	all := newHosts(t, 4, "openssh-server", "sudo", "rpm")
	f := fleet{all[0], all[1], all[2], all[3]}
	f.copyPackages(*folder, "packages")
	key := f.laptop.MustRun("sh", "-ec", `cd; tar -xzf packages/$0 -C /usr/local --strip-components=1; mkdir -p .ssh
		printf 'StrictHostKeyChecking accept-new\nLogLevel ERROR\n' > .ssh/config
		ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub`, filepath.Base(archive))
	for _, m := range all[:3] {
		m.Write("etc/ssh/keys", key+"\n", 0o644)
		m.Write("etc/ssh/sshd_config", "HostKey /etc/ssh/key\nAuthorizedKeysFile /etc/ssh/keys\nStrictModes no\n", 0o644)
		// The path of sudo lacks /usr/local/bin, as on RHEL.
		m.Write("etc/sudoers", "Defaults !fqdn,use_pty,secure_path=/usr/sbin:/usr/bin\n"+
			"deploy ALL=(ALL) NOPASSWD: ALL\ndana ALL=(ALL) ALL\n", 0o440)
		m.MustRun("rm", "-r", "/etc/pam.d")
		m.Write("etc/pam.d/other", "auth required pam_unix.so nodelay\naccount required pam_permit.so\n"+
			"session required pam_permit.so\n", 0o644)
		m.Write("etc/hosts", "127.0.0.1 localhost machine\n", 0o644)
		m.MustRun("sh", "-ec", `mkdir -p /run/sshd /var/tmp; rm -f /run/nologin /usr/sbin/policy-rc.d
			for user in sshd deploy dana; do useradd -p '*' -d / $user; done; echo "dana:$0" | chpasswd -c SHA512
			ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/key; systemd-run --service-type=notify /usr/sbin/sshd -D`, password)
	}
	f.tar.MustRun("rm", "/usr/bin/dpkg-query", "/usr/bin/rpm")
	f.rpm.MustRun("rm", "/usr/bin/dpkg-query")
	// Debian's rpm knows no installed package; see formats.
	f.rpm.Write("usr/local/bin/rpm", "#!/bin/sh\ncase $* in '-q rpm') ;; -q*) exec /usr/bin/rpm \"$@\" ;;\n"+
		"*) exec /usr/bin/rpm --force-debian --nodeps \"$@\" ;; esac\n", 0o755)
	return f
}

// copyPackages copies a folder of packages to the laptop.
func (f fleet) copyPackages(from, name string) {
	if err := os.CopyFS(f.laptop.Path("root/"+name), os.DirFS(from)); err != nil {
		f.laptop.T.Fatal(err)
	}
}

// run runs a line on the laptop, and checks its exit code and that its output matches each pattern.
func (f fleet) run(code int, line string, patterns ...string) string {
	m := f.laptop
	m.T.Helper()
	out := m.MustRun("sh", "-c", "cd; export SECGOSSIP_HOME=$HOME/laptop; "+line+"; echo exit $?")
	m.T.Logf("$ %s\n%s", line, out)
	for _, pattern := range append(patterns, fmt.Sprintf("exit %d$", code)) {
		if !regexp.MustCompile(pattern).MatchString(out) {
			m.T.Fatalf("the output does not match %q", pattern)
		}
	}
	return out
}

// onTerminal returns a line that runs command on a terminal, and types each line of input after its question for a
// sudo password. The command discards earlier input.
func onTerminal(input, command string) string {
	const line = `(: >screen; count=0; echo '%s' | while read -r line; do count=$((count + 1)); ` +
		`for try in $(seq 1200); do test "$(grep -c '\[sudo\] password' screen)" -ge $count && break; sleep 0.1; done; ` +
		`echo "$line"; done | script --echo never -eqc '%s' /dev/null >screen; code=$?; cat screen; exit $code)`
	return fmt.Sprintf(line, input, command)
}

// createCluster creates a cluster of the three hosts, with the keepers web-1 and web-2.
func (f fleet) createCluster() {
	f.run(0, "secgossip init --cluster prod --node web-1 --create-passphrase-file pass --via "+debLogin)
	f.run(0, "secgossip invite web-2 --role keeper --passphrase-file pass --via "+rpmLogin)
	f.run(0, onTerminal(password, "secgossip invite web-3 --via "+tarLogin), "web-3: joined, 3 hosts")
}
