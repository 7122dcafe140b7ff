package systemd

import (
	"strings"
	"testing"
)

func TestWritablePathBelowUsrNamesTheLineForTheUnit(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	const line = "ReadWritePaths=/usr/local/site"
	m := newUnitTest(t)
	m.Write("usr/local/site", "", 0o666)
	m.Boot()
	m.wantStatus("member of 'demo', 3 alive, 1 handler")
	m.write("etc/secgossip/config.yaml", settings+"handlers:\n- {on: user:site, run: id, writable: [/usr/local/site]}\n")
	check := []string{"secgossip", "--home", "/etc/secgossip", "agent", "--check"}
	if got, _ := m.Run(check...); !strings.Contains(got, line) {
		t.Errorf("agent --check prints %q, want %q in it", got, line)
	}
	if got, _ := m.Run("secgossip", "--home", "/etc/secgossip", "reload"); !strings.Contains(got, line) {
		t.Errorf("reload prints %q, want %q in it", got, line)
	}

	m.write("etc/systemd/system/secgossip.service.d/override.conf", "[Service]\n"+line+"\n")
	m.MustRun("systemctl", "daemon-reload")
	m.MustRun("systemctl", "restart", "secgossip")
	m.wantStatus("member of 'demo', 3 alive, 2 handlers")
	if got := m.MustRun(check...); strings.Contains(got, line) {
		t.Errorf("with the line, agent --check prints %q, want no warning", got)
	}
}
