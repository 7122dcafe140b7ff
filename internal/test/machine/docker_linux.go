package machine

import (
	"os"
	"path/filepath"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// dockerSettings selects a cgroup driver that works without D-Bus, which a machine does not run.
const dockerSettings = `{"exec-opts": ["native.cgroupdriver=cgroupfs"]}`

// prepareForDocker is a script that runs in the machine.
const prepareForDocker = `
# The engine turns forwarding on. These settings belong to the network namespace of the machine.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net

# The test's folder may be on a file system that cannot hold overlays.
mkdir -p /var/lib/docker
mount -t tmpfs none /var/lib/docker
`

// StartDocker starts a Docker engine in a booted machine, with the programs and units of this host's Docker package.
// It waits until the engine accepts calls. The images and containers are lost in a reboot.
func (m *Machine) StartDocker() {
	m.T.Helper()
	if _, err := os.Stat("/usr/lib/systemd/system/docker.service"); err != nil {
		missing.Skipf(m.T, "%v", err)
	}
	// Debian links these programs through /etc/alternatives, which the machine does not have.
	for _, name := range []string{"iptables", "ip6tables"} {
		program, err := filepath.EvalSymlinks("/usr/sbin/" + name)
		if err != nil {
			missing.Skipf(m.T, "%v", err)
		}
		m.MustRun("ln", "-s", program, "/usr/local/bin/"+name)
	}
	m.Write("etc/docker/daemon.json", dockerSettings, 0o644)
	m.MustRun("sh", "-ec", prepareForDocker)
	if out, err := m.Run("systemctl", "start", "docker"); err != nil {
		log, _ := m.Run("journalctl", "--no-pager", "--output=cat", "--unit=docker", "--unit=containerd", "--lines=30")
		m.T.Fatalf("cannot start Docker: %v: %s\n%s", err, out, log)
	}
}
