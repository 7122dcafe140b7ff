package manual

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/secgossip/secgossip/internal/test/machine"
)

// newListHost boots the only host of a cluster. The host advertises address, and has the tag that the recipes use.
func newListHost(t *testing.T, address string) *machine.Machine {
	t.Helper()
	m := newHosts(t, "web-1")["web-1"]
	if strings.Contains(address, ":") {
		m.MustRun("ip", "address", "add", address+"/128", "dev", "lo")
	}
	m.MustRun("sh", "-c", "echo 'only a test' | secgossip init --start --cluster demo --node web-1 --advertise "+address+" --passphrase-file -")
	m.MustRun("sh", "-c", "echo 'tag: [role=web]' >> /etc/secgossip/config.yaml && systemctl reload secgossip")
	return m
}

// readAction returns the command of the action in a recipe.
func readAction(t *testing.T, name string) string {
	t.Helper()
	var settings struct{ Actions map[string]string }
	if err := yaml.Unmarshal([]byte(blockAfter(t, "`/etc/secgossip/config.d/"+name+".yaml`")), &settings); err != nil {
		t.Fatal(err)
	}
	if settings.Actions[name] == "" {
		t.Fatalf("the recipe has no action %s", name)
	}
	return settings.Actions[name]
}

// A proxy is stopped at boot and during maintenance. It must find the current list when it starts.
func TestListIsWrittenWhileItsProxyIsStopped(t *testing.T) {
	m := newListHost(t, addresses["web-1"])
	for name, file := range map[string]string{"haproxy": "/etc/haproxy/web.cfg", "nginx": "/etc/nginx/web.hosts"} {
		m.Write("etc/systemd/system/"+name+".service", "[Service]\nExecStart=/usr/bin/sleep infinity\nExecReload=/usr/bin/true\n", 0o644)
		m.MustRun("mkdir", "-p", "/etc/"+name)
		m.MustRun("systemctl", "daemon-reload")
		out, err := m.Run("sh", "-c", readAction(t, name))
		if err != nil {
			t.Errorf("the action for %s, which is stopped: %v: %s", name, err, out)
		}
		if list, err := m.Run("cat", file); err != nil || !strings.Contains(list, addresses["web-1"]) {
			t.Errorf("%s has %q, want the host in it", file, list)
		}
	}
}

func TestFirewallAcceptsMembersWithIPv6Addresses(t *testing.T) {
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip(err)
	}
	const address = "2001:db8::7"
	m := newListHost(t, address)
	m.Write("etc/nftables.conf", blockAfter(t, "`/etc/nftables.conf`"), 0o644)
	m.MustRun("nft", "-f", "/etc/nftables.conf")
	if out, err := m.Run("sh", "-c", readAction(t, "firewall")); err != nil {
		t.Errorf("the action: %v: %s", err, out)
	}
	rules := m.MustRun("nft", "list", "ruleset")
	if !strings.Contains(rules, address) {
		t.Errorf("%s is not in\n%s", address, rules)
	}
	m.MustRun("nft", "-f", "/etc/nftables.conf")
	if again := m.MustRun("nft", "list", "ruleset"); again != rules {
		t.Errorf("after a second load, the rules are\n%s\nwant\n%s", again, rules)
	}
}

func TestFirewallRulesSurviveAReboot(t *testing.T) {
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip(err)
	}
	m := newListHost(t, addresses["web-1"])
	m.Write("etc/nftables.conf", blockAfter(t, "`/etc/nftables.conf`"), 0o644)
	m.MustRun("nft", "-f", "/etc/nftables.conf")
	page, err := os.ReadFile("../../../docs/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	if enable := regexp.MustCompile("systemctl enable [^`\n]*nftables[^`\n]*").Find(page); enable != nil {
		m.MustRun("sh", "-c", string(enable))
	}
	m.MustRun("nft", "flush", "ruleset") // the namespace keeps its rules across a simulated reboot
	m.Reboot()
	if rules := m.MustRun("nft", "list", "ruleset"); !strings.Contains(rules, "dport 5432") {
		t.Errorf("port 5432 is open to everybody after a reboot: the rules are %q", rules)
	}
}
