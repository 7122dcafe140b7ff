package systemd

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/machine"
	"github.com/secgossip/secgossip/internal/test/missing"
)

var program lab.Binary

func TestMain(m *testing.M) {
	machine.Main()
	os.Exit(program.Run(m))
}

// unitTest is a machine that runs the shipped unit and two further agents.
type unitTest struct{ *machine.Machine }

// Addresses of the three agents, all in one network. The unit under test uses address2.
const address1, address2, address3 = "10.9.0.1", "10.9.0.2", "10.9.0.3"

// settings is the configuration of the unit under test. It joins only through the first agent.
const settings = `
bind: ` + address2 + `
retry-join: [` + address1 + `]
retry-interval: 1s
event-handler:
- user:work=/usr/local/lib/work
handler-writable:
- /srv/done
`

// TestUnit runs the shipped unit under a real systemd, in a cluster of three agents.
func TestUnit(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	m := newUnitTest(t)
	m.Boot()
	for _, story := range []struct {
		claim string
		tell  func(unitTest)
	}{
		{"ItsStatusSaysWhetherTheHostIsInTheCluster", unitTest.testStatus},
		{"HandlersHaveTheirWholeSandbox", unitTest.testSandbox},
		{"RefusedSettingsFailTheReloadAndChangeNothing", unitTest.testReload},
		{"LinesOfTheLogHaveTheirLevel", unitTest.testLevels},
		{"HandlersFinishWhenItStops", unitTest.testStop},
		{"FirstHandlerThatComesByReloadIsConfinedAsAnyOther", unitTest.testFirstHandler},
		{"RestartFindsTheClusterThoughTheFirstHostIsDown", unitTest.testRestart},
		{"StartWaitsForAnAddressAndSaysSo", unitTest.testWait},
		{"RebootFindsTheClusterThoughTheFirstHostIsDown", unitTest.testReboot},
	} {
		if !t.Run(story.claim, func(t *testing.T) {
			m.T = t
			story.tell(m)
		}) {
			log, _ := m.Run("journalctl", "--no-pager", "--lines=100")
			t.Fatal(log)
		}
	}
}

// newUnitTest creates the machine, the three homes and their services.
func newUnitTest(t *testing.T) unitTest {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if why := lab.WhyNoNetworks(t.Context()); why != "" {
		missing.SkipPrivilegedf(t, "%v", why)
	}
	l := program.ForTest(t, "systemd")
	network, err := lab.NewNetwork(t.Context())
	must(err)
	t.Cleanup(func() { network.Remove() })
	host, err := network.Add(t.Context(), netip.MustParsePrefix(address1+"/24"), netip.MustParsePrefix(address2+"/24"), netip.MustParsePrefix(address3+"/24"))
	must(err)
	m := unitTest{machine.New(t, l.PathOf("machine"), host, l.PathOf("output"))}
	l.Passphrase = firstkeeper.Create(t, "demo", l.PathOf("web-1"))
	must(l.IssueNode(t.Context(), "web-1", "web-2"))
	must(l.IssueNode(t.Context(), "web-1", "web-3"))
	must(os.Rename(l.PathOf("web-2"), m.Path("etc/secgossip")))
	must(os.Rename(l.PathOf("web-1"), m.Path("var/lib/web-1")))
	must(os.Rename(l.PathOf("web-3"), m.Path("var/lib/web-3")))
	m.Install(l.Bin, "usr/local/bin/secgossip")
	m.Write("usr/local/lib/work", "#!/bin/sh\necho begun >>/srv/done\nsleep $(cat)\necho done >>/srv/done\n", 0o755)
	m.Write("srv/done", "", 0o666)
	unit, err := os.ReadFile("../../../packaging/secgossip.service")
	must(err)
	m.write("etc/systemd/system/secgossip.service", string(unit))
	m.write("etc/secgossip/config.yaml", settings)
	for name, address := range map[string]string{"web-1": address1, "web-3": address3} {
		m.write("var/lib/"+name+"/config.yaml", "bind: "+address+"\nrpc-addr: "+address+"\nretry-join: ["+address1+"]\nretry-interval: 1s\n")
		m.write("etc/systemd/system/"+name+".service", "[Service]\nExecStart=/usr/local/bin/secgossip --home /var/lib/"+name+" agent\nKillSignal=SIGINT\n")
		m.enable(name)
	}
	m.enable("secgossip")
	return m
}

func (m unitTest) write(path, content string) {
	m.T.Helper()
	m.Write(path, content, 0o644)
}

// enable enables a service, so that it starts at boot.
func (m unitTest) enable(name string) {
	m.T.Helper()
	wants := m.Path("etc/systemd/system/multi-user.target.wants")
	if err := os.MkdirAll(wants, 0o755); err != nil {
		m.T.Fatal(err)
	}
	if err := os.Symlink("../"+name+".service", filepath.Join(wants, name+".service")); err != nil {
		m.T.Fatal(err)
	}
}

// wantStatus waits until systemctl shows the given status line.
func (m unitTest) wantStatus(want string) {
	m.T.Helper()
	m.Await("status", func() (string, bool) {
		got, _ := m.Run("systemctl", "show", "--value", "--property=StatusText", "secgossip")
		return got, got == want
	})
}

func (m unitTest) testStatus() {
	m.wantStatus("member of 'demo', 3 alive, 1 handler")
	if got := m.MustRun("systemctl", "status", "--no-pager", "secgossip"); !strings.Contains(got, "Status: \"member of 'demo', 3 alive, 1 handler\"") {
		m.T.Errorf("systemctl status shows\n%s", got)
	}
}

// The unit must not disable any part of the handler sandbox. Only cgroups may be missing, because they depend
// on the controllers of the test host.
func (m unitTest) testSandbox() {
	tested := m.MustRun("journalctl", "--no-pager", "--output=cat", "--unit=secgossip", "--grep=sandbox self-test done")
	if _, missing, _ := strings.Cut(tested, " missing="); !strings.HasPrefix(missing, `""`) && !strings.HasPrefix(missing, `"cgroup `) {
		m.T.Errorf("handlers run without %s", missing)
	}
}

func (m unitTest) testReload() {
	before := m.MustRun("systemctl", "show", "--value", "--property=MainPID", "secgossip")
	m.write("etc/secgossip/config.yaml", settings+"log-level: loud\n")
	if out, err := m.Run("systemctl", "reload", "secgossip"); err == nil {
		m.T.Errorf("settings that are refused were reloaded: %s", out)
	}
	if got := m.MustRun("journalctl", "--no-pager", "--output=cat", "--unit=secgossip", "--grep=^secgossip: error"); !strings.Contains(got, `log-level: "loud"`) {
		m.T.Errorf("the log says %q", got)
	}
	m.wantStatus("member of 'demo', 3 alive, 1 handler")
	m.write("etc/secgossip/config.yaml", settings+"handlers:\n- {name: other, on: user:other, run: /usr/local/lib/work}\n")
	m.MustRun("systemctl", "reload", "secgossip")
	m.wantStatus("member of 'demo', 3 alive, 2 handlers")
	if got := m.MustRun("systemctl", "show", "--value", "--property=MainPID", "secgossip"); got != before {
		m.T.Errorf("the agent was restarted: process %s, before %s", got, before)
	}
	m.write("etc/secgossip/config.yaml", settings)
	m.MustRun("systemctl", "reload", "secgossip")
}

func (m unitTest) testLevels() {
	for priority, want := range map[string]string{"err": "level=ERROR", "info": "level=INFO"} {
		lines := m.MustRun("journalctl", "--no-pager", "--output=cat", "--unit=secgossip", "--priority="+priority+".."+priority, "--grep=^time=")
		for line := range strings.Lines(lines) {
			if !strings.Contains(line, " "+want+" ") {
				m.T.Errorf("priority %s: %s", priority, line)
			}
		}
	}
}

func (m unitTest) testStop() {
	written := func() string {
		content, err := os.ReadFile(m.Path("srv/done"))
		if err != nil {
			m.T.Fatal(err)
		}
		return string(content)
	}
	m.MustRun("secgossip", "--home", "/var/lib/web-1", "event", "--no-wait", "work", "4")
	m.Await("handler", func() (string, bool) { return written(), written() == "begun\n" })
	m.MustRun("systemctl", "stop", "secgossip")
	if got := written(); got != "begun\ndone\n" {
		m.T.Errorf("the handler has written %q", got)
	}
	if got := m.MustRun("systemctl", "show", "--value", "--property=Result", "secgossip"); got != "success" {
		m.T.Errorf("the service ended with %q", got)
	}
	m.MustRun("systemctl", "start", "secgossip")
	m.wantStatus("member of 'demo', 3 alive, 1 handler")
}

// The kernel allows child cgroups with limits only if their parent contains no process.
func (m unitTest) testFirstHandler() {
	without, _, _ := strings.Cut(settings, "event-handler:")
	m.write("etc/secgossip/config.yaml", without)
	m.MustRun("systemctl", "restart", "secgossip")
	m.wantStatus("member of 'demo', 3 alive, no handlers")
	group := m.MustRun("systemctl", "show", "--value", "--property=ControlGroup", "secgossip")
	if left := m.MustRun("cat", "/sys/fs/cgroup"+group+"/cgroup.procs"); left != "" {
		m.T.Errorf("processes %q are in the group of the service itself", left)
	}
	m.write("etc/secgossip/config.yaml", settings)
	m.MustRun("systemctl", "reload", "secgossip")
	m.wantStatus("member of 'demo', 3 alive, 1 handler")
}

// The first agent, the only keeper, stops cleanly. It is expected to return, so the status shows no problem
// yet.
func (m unitTest) testRestart() {
	m.MustRun("systemctl", "disable", "--now", "web-1")
	begin := time.Now()
	m.MustRun("systemctl", "restart", "secgossip")
	m.wantStatus("member of 'demo', 2 alive, 1 handler")
	m.T.Logf("found after %v", time.Since(begin))
}

func (m unitTest) testWait() {
	const late = "10.9.0.4"
	m.write("etc/secgossip/config.yaml", strings.Replace(settings, address2, late, 1))
	m.MustRun("systemctl", "restart", "secgossip") // returns although the address is missing
	m.wantStatus("not in 'demo' yet: waiting for the address " + late + ":7946 (bind)")
	m.MustRun("ip", "address", "add", late+"/32", "dev", "lo")
	m.wantStatus("member of 'demo', 2 alive, 1 handler")
	m.write("etc/secgossip/config.yaml", settings)
}

func (m unitTest) testReboot() {
	m.Reboot()
	m.wantStatus("member of 'demo', 2 alive, 1 handler")
}
