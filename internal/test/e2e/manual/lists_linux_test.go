package manual

import (
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/test/machine"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// newListHost boots the only host of a cluster. The host has the tag that the recipes use.
func newListHost(t *testing.T) *machine.Machine {
	t.Helper()
	m := newHosts(t, "web-1")["web-1"]
	address := addresses["web-1"]
	m.MustRun("sh", "-c", "echo 'only a test' | secgossip init --start --cluster demo --node web-1 --advertise "+address+" --passphrase-file -")
	m.MustRun("sh", "-c", "echo 'tag: [role=web]' >> /etc/secgossip/config.yaml && systemctl reload secgossip")
	return m
}

// readAction returns the command of the action in a recipe.
func readAction(t *testing.T, name string) string {
	t.Helper()
	var settings struct{ Actions map[string]string }
	if err := yaml.Unmarshal([]byte(readPage(t, recipePath(name))), &settings); err != nil {
		t.Fatal(err)
	}
	if settings.Actions[name] == "" {
		t.Fatalf("the recipe has no action %s", name)
	}
	return settings.Actions[name]
}

// A proxy is stopped at boot and during maintenance. It must find the current list when it starts.
func TestListIsWrittenWhileItsProxyIsStopped(t *testing.T) {
	m := newListHost(t)
	for name, file := range map[string]string{"haproxy": "/etc/haproxy/web.cfg", "nginx": "/etc/nginx/web.hosts"} {
		m.Write("etc/systemd/system/"+name+".service", "[Service]\nExecStart=/usr/bin/sleep infinity\nExecReload=/usr/bin/true\n", 0o644)
		m.MustRun("mkdir", "-p", "/etc/"+name)
		m.MustRun("systemctl", "daemon-reload")
		out, err := m.Run("sh", "-ec", readAction(t, name))
		if err != nil {
			t.Errorf("the action for %s, which is stopped: %v: %s", name, err, out)
		}
		if list, err := m.Run("cat", file); err != nil || !strings.Contains(list, addresses["web-1"]) {
			t.Errorf("%s has %q, want the host in it", file, list)
		}
	}
}

func TestHostsRecipeKeepsTheLinesOfOtherSoftware(t *testing.T) {
	m := newListHost(t)
	const others = "127.0.0.1 localhost\n192.0.2.9 database # {name}\n"
	m.Write("etc/hosts", "192.0.2.1 former.cluster.internal # secgossip\n"+others, 0o644)
	m.MustRun("sh", "-ec", readAction(t, "names"))
	want := others + addresses["web-1"] + " web-1.cluster.internal # secgossip"
	if got := m.MustRun("cat", "/etc/hosts"); got != want {
		t.Errorf("/etc/hosts is %q, want %q", got, want)
	}
}

func TestNginxAcceptsTheListWithoutHosts(t *testing.T) {
	if _, err := exec.LookPath("nginx"); err != nil {
		missing.SkipPrivilegedf(t, "%v", err)
	}
	m := newListHost(t)
	proxy := readCommentedCode(t, recipePath("nginx"))
	m.Write("etc/nginx/nginx.conf", "pid /run/nginx.pid;\nevents {}\nhttp {\n"+proxy+"\n}\n", 0o644)
	m.MustRun("sh", "-ec", readAction(t, "nginx"))
	m.MustRun("sh", "-c", "mkdir -p /var/log/nginx /var/lib/nginx && systemctl start nginx")

	m.MustRun("secgossip", "tags", "--set", "role=drained")
	m.MustRun("sh", "-ec", readAction(t, "nginx"))
	if list := m.MustRun("cat", "/etc/nginx/web.hosts"); strings.Contains(list, addresses["web-1"]) {
		t.Errorf("got the list %q, want it without the drained host", list)
	}
	m.MustRun("systemctl", "restart", "nginx")
}
