package manual

import (
	"os/exec"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
	"github.com/secgossip/secgossip/internal/test/missing"
)

func TestSuccessorTakesTheClusterOver(t *testing.T) {
	h := newHostsWithSSH(t)
	const inDefaultHome = "secgossip --home .config/secgossip "
	h.createClusterFromLaptop(t)
	h.onLaptop(0, inDefaultHome+"invite client monitor --grant members:read | secgossip --home monitor enroll")
	h.onLaptop(0, inDefaultHome+"invite client bob --grant admin | secgossip --home successor enroll")
	h.onLaptop(0, "mv .config/secgossip predecessor && mv successor .config/secgossip")

	h.runSections(t, keysPage, nil, "Hand the cluster over")

	h.awaitOnLaptop("3")
	h.onLaptop(0, "secgossip --home monitor members")
	h.onLaptop(4, "secgossip --home predecessor members")
	h.onLaptop(0, "umask 077; echo 'only a test' > pass")
	const pass = " --passphrase-file pass"
	h.onLaptop(1, "secgossip --home predecessor pki renew --via root@203.0.113.7"+pass, "was replaced")
	h.onLaptop(0, "secgossip restore handed-over.backup"+pass)
	h.onLaptop(0, "secgossip invite web-4 --role keeper --via root@198.51.100.77"+pass, "web-4: joined, 4 hosts")
}

// adoptAsPackage turns the program and the unit of a host into a deb with the project's scripts, and installs it.
func adoptAsPackage(t *testing.T, m *machine.Machine) {
	t.Helper()
	for name, source := range map[string]string{"postinst": "installed", "prerm": "remove", "postrm": "removed"} {
		m.Write("srv/deb/DEBIAN/"+name, readPage(t, "packaging/"+source), 0o755)
	}
	m.Write("srv/deb/DEBIAN/control",
		"Package: secgossip\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n", 0o644)
	m.Write("etc/login.defs", "USERGROUPS_ENAB yes\n", 0o644) // as on Debian, where userdel also deletes the group
	m.MustRun("sh", "-ec", `mkdir -p /etc/apt/apt.conf.d /etc/apt/preferences.d /var/cache/apt /var/log/apt
		mkdir -p /var/lib/dpkg /var/lib/apt/lists; touch /var/lib/dpkg/status
		cp --parents /usr/local/bin/secgossip /etc/systemd/system/secgossip.service /srv/deb
		dpkg-deb -Znone --build /srv/deb /srv/deb.deb; dpkg --install /srv/deb.deb; rm -r /srv/deb /srv/deb.deb`)
}

func TestCompleteRemovalLeavesNothingBehind(t *testing.T) {
	if _, err := exec.LookPath("apt"); err != nil {
		missing.SkipPrivilegedf(t, "%v", err)
	}
	h := newHostsWithSSH(t)
	names := []string{"web-1", "web-2", "web-3"}
	for _, name := range names {
		adoptAsPackage(t, h[name])
	}
	h.createClusterFromLaptop(t)

	h.runSections(t, hostsPage, nil, "Remove everything")

	const listRemains = `find /etc /run /usr/local /var/lib /root -name '*secgossip*'
		grep -h ^secgossip: /etc/passwd /etc/group; grep -shx secgossip /proc/[0-9]*/comm; true`
	for _, name := range names {
		if remains := h[name].MustRun("sh", "-c", listRemains); remains != "" {
			t.Errorf("%s still has these files, users or processes, want none:\n%s", name, remains)
		}
	}
	if remains := h["laptop"].MustRun("find", "/root", "-name", "*.age", "-o", "-name", "*.backup"); remains != "" {
		t.Errorf("the laptop still has these keys, want none:\n%s", remains)
	}
}
