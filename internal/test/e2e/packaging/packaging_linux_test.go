package packaging

import (
	"flag"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/machine"
	"github.com/secgossip/secgossip/internal/test/missing"
)

var folder = flag.String("packages", "", "`FOLDER` with the packages to install")

func TestMain(m *testing.M) {
	machine.Main()
	os.Exit(m.Run())
}

// format holds the commands that manage one kind of package.
type format struct {
	suffix                   string
	install, upgrade, remove string
	purge                    string // empty if the format has no separate purge
}

// No RPM-based distribution is available, so Debian's rpm installs that package without its dependencies.
// This tests the file locations and the scripts, but not that other distributions provide the dependencies.
var formats = map[string]format{
	"deb": {
		suffix:  ".deb",
		install: "apt-get install ./PACKAGE", upgrade: "apt-get install --reinstall ./PACKAGE",
		remove: "apt-get remove --yes secgossip", purge: "apt-get purge --yes secgossip",
	},
	"rpm": {
		suffix:  ".rpm",
		install: "rpm --force-debian --nodeps -i PACKAGE", upgrade: "rpm --force-debian --nodeps -U --replacepkgs PACKAGE",
		remove: "rpm --nodeps -e secgossip",
	},
	"tar": {
		suffix:  ".tar.gz",
		install: "tar -xzf PACKAGE -C /usr/local --strip-components=1",
	},
}

// maxSetupTime limits the time from installing the package to the first handler run.
const maxSetupTime = time.Minute

func TestPackagesMakeABareHostAMember(t *testing.T) {
	t.Parallel()
	for name, f := range formats {
		t.Run(name, func(t *testing.T) { f.try(t) })
	}
}

// find returns the path of the package with the given suffix for this architecture.
func find(t *testing.T, suffix string) string {
	t.Helper()
	if *folder == "" {
		t.Skip("needs packages: make installed runs it")
	}
	found, err := filepath.Glob(filepath.Join(*folder, "*_linux_"+runtime.GOARCH+suffix))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s: %q, %v: want one package", suffix, found, err)
	}
	return found[0]
}

func (f format) try(t *testing.T) {
	if _, err := exec.LookPath(strings.Fields(f.install)[0]); err != nil {
		missing.Skipf(t, "a bare host has what is installed here: %v", err)
	}
	file := find(t, f.suffix)
	m := newHosts(t, 1, "rpm")[0]
	m.Install(file, "root/"+filepath.Base(file))
	run := func(command string) string {
		t.Helper()
		out := m.MustRun("sh", "-c", "cd && "+strings.ReplaceAll(command, "PACKAGE", filepath.Base(file)))
		t.Logf("# %s\n%s", command, out)
		return out
	}

	const byHand = "/usr/local/bin/secgossip" // would shadow the packaged program
	if f.remove != "" {
		m.Write(byHand, "", 0o755)
	}
	begin := time.Now()
	said := run(f.install)
	if f.remove != "" {
		if !strings.Contains(said, byHand+" is used instead") {
			t.Errorf("the installation does not name what is in its way:\n%s", said)
		}
		m.MustRun("rm", byHand)
	}
	if _, err := m.Run("systemctl", "is-active", "secgossip"); err == nil {
		t.Error("the installation has started the agent")
	}
	run("echo 'only a test' | secgossip init --start --cluster demo --node web-1 --event-handler user:greet=cat --event-handler 'user:pause=sleep 2' --passphrase-file -")
	run("secgossip event --coalesce=false greet hello")
	m.Await("the run", func() (string, bool) {
		runs, _ := m.Run("secgossip", "handlers", "runs")
		return runs, strings.Contains(runs, "hello")
	})
	took := time.Since(begin)
	m.Await("the installed shim in a run", func() (string, bool) {
		run("secgossip event --no-wait pause")
		running, _ := m.Run("sh", "-c", "readlink /proc/[0-9]*/exe") // fails if a process exits meanwhile
		return running, strings.Contains(running, "/bin/secgossip-shim")
	})
	if took > maxSetupTime {
		t.Errorf("a bare host took %v", took)
	} else {
		t.Logf("a bare host has run its first event after %v", took)
	}
	if f.remove == "" {
		return
	}
	if !strings.Contains(said, "secgossip enroll --start") {
		t.Errorf("the installation does not say what is next:\n%s", said)
	}

	// An upgrade restarts the agent with the new program and the same identity.
	process := func() string { return m.MustRun("systemctl", "show", "--value", "--property=MainPID", "secgossip") }
	before := process()
	if said := run(f.upgrade); strings.Contains(said, "secgossip init") {
		t.Errorf("an upgrade begins anew:\n%s", said)
	}
	m.Await("the upgraded agent", func() (string, bool) {
		out, err := m.Run("secgossip", "members")
		return out, err == nil && process() != before
	})

	if said := run(f.remove); !strings.Contains(said, "still in /etc/secgossip") {
		t.Errorf("the removal does not say what it leaves:\n%s", said)
	}
	if out, err := m.Run("pidof", "secgossip"); err == nil {
		t.Errorf("process %s runs after the removal", out)
	}
	m.MustRun("test", "-e", "/etc/secgossip/node/signing.key.age")
	if said := run(f.install); !strings.Contains(said, "systemctl enable --now secgossip") || strings.Contains(said, "secgossip init") {
		t.Errorf("another installation does not say how the agent starts again:\n%s", said)
	}
	if f.purge == "" {
		return
	}
	said = run(f.purge)
	if strings.Contains(said, "rm -r") {
		t.Errorf("got %s, want no command that deletes the root key", said)
	}
	if !strings.Contains(said, "deleting what is in /etc/secgossip") || !strings.Contains(said, "kept /etc/secgossip/ca") {
		t.Errorf("purging does not say what it deletes:\n%s", said)
	}
	if left := m.MustRun("sh", "-c", "ls -A /etc/secgossip; ls -d /var/lib/secgossip 2>&1 | grep -v 'No such'; true"); left != "ca" {
		t.Errorf("purging has left %q", left)
	}
}

// newHosts boots minimal Debian systems that have the named packages. Their addresses begin at 10.9.0.1.
func newHosts(t *testing.T, count int, packages ...string) (hosts []*machine.Machine) {
	t.Helper()
	if why := lab.WhyNoNetworks(t.Context()); why != "" {
		missing.SkipPrivilegedf(t, "%v", why)
	}
	network, err := lab.NewNetwork(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { network.Remove() })
	for i := range count {
		at, err := network.Add(t.Context(), netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(1 + i)}), 24))
		if err != nil {
			t.Fatal(err)
		}
		root := t.TempDir()
		begin := time.Now()
		machine.InstallBareDebian(t, root, append([]string{"apt", "systemd"}, packages...)...)
		t.Logf("a bare Debian after %v", time.Since(begin))
		m := machine.New(t, root, at, t.TempDir())
		m.Boot()
		hosts = append(hosts, m)
	}
	return hosts
}
