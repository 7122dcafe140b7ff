package migration

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// configurations lists Serf configurations, each a single file or a folder. The import prints remarks about
// settings that work differently in secgossip.
var configurations = []struct {
	name    string
	files   map[string]string
	remarks string // regular expression for the remarks before that about the sandbox; empty if there are none
	want    string // regular expression for the written settings
}{
	{name: "nothing", files: map[string]string{"a.json": `{}`}},
	{name: "name and role", files: map[string]string{"a.json": `{"node_name": "web-1", "role": "web"}`}, want: `role: web`},
	{name: "name of another node", files: map[string]string{"a.json": `{"node_name": "Web_1.example.com"}`}, remarks: "secgossip invite"},
	{name: "tags", files: map[string]string{"a.json": `{"tags": {"role": "db", "Data-Center": "eu 1", "empty": ""}}`}, want: `Data-Center: eu 1`},
	{name: "addresses", files: map[string]string{"a.json": `{"bind": "127.0.0.1:7946", "advertise": "127.0.0.1:7946", "rpc_addr": "127.0.0.1:7373"}`}, want: `rpc-addr: 127.0.0.1:7373`, remarks: "--beside"},
	{name: "address without a port", files: map[string]string{"a.json": `{"bind": "127.0.0.1", "rpc_addr": "0.0.0.0:7373"}`}, want: `bind: 127.0.0.1`, remarks: "--beside"},
	{name: "interface", files: map[string]string{"a.json": `{"interface": "lo", "discover": "my cluster"}`}, want: `bind: 127.0.0.1`, remarks: "bind is set to 127.0.0.1"},
	{name: "members to join", files: map[string]string{"a.json": `{"start_join": ["127.0.0.1"], "retry_join": ["seed.example.com", "10.0.0.1:7946"], "retry_interval": "15s", "retry_max_attempts": 10}`}, want: `retry-max: 11`, remarks: "--beside"},
	{name: "encryption", files: map[string]string{"a.json": `{"encrypt_key": "cg8StVXbQJ0gPvMd9o7yrg==", "keyring_file": "/etc/serf/keyring"}`}, remarks: "keepers create and rotate the keys"},
	{name: "authentication", files: map[string]string{"a.json": `{"rpc_auth": "secret"}`}, remarks: "secgossip invite client"},
	{name: "log", files: map[string]string{"a.json": `{"log_level": "WARN", "enable_syslog": true, "syslog_facility": "LOCAL3"}`}, want: `log-level: WARN`, remarks: "stderr"},
	{name: "path of a handler", files: map[string]string{"a.json": `{"event_handlers": ["DIR/h.sh", "member-join,member-leave=DIR/h.sh"]}`}, want: `member-join,member-leave=`},
	{name: "command lines", files: map[string]string{"a.json": `{"event_handlers": ["user:deploy=python3 DIR/x.py", "query:load=uptime", "member-failed=echo $SERF_EVENT | tee -a OUT/log >/dev/null"]}`}, want: `query:load=uptime`},
	{name: "leaving", files: map[string]string{"a.json": `{"leave_on_terminate": true, "skip_leave_on_interrupt": true, "rejoin_after_leave": true, "snapshot_path": "/var/lib/serf/snapshot"}`}, want: `leave-on-terminate: true`, remarks: "state directory"},
	{name: "times", files: map[string]string{"a.json": `{"reconnect_interval": "10s", "reconnect_timeout": "72h", "tombstone_timeout": "24h", "broadcast_timeout": "10s"}`}, want: `reconnect-timeout: 72h`, remarks: "every 2 s"},
	{name: "timings and protocol", files: map[string]string{"a.json": `{"profile": "wan", "protocol": 4, "enable_compression": true}`}, want: `profile: wan`, remarks: "different versions"},
	{name: "metrics", files: map[string]string{"a.json": `{"statsite_addr": "127.0.0.1:8125", "statsd_addr": "127.0.0.1:8125"}`}, remarks: "Prometheus"},
	{name: "limits", files: map[string]string{"a.json": `{"query_size_limit": 2048, "query_response_size_limit": 4096, "user_event_size_limit": 1024}`}, remarks: "512 bytes"},
	{name: "keys in any case", files: map[string]string{"a.json": `{"Node_Name": "web-1", "LOG_LEVEL": "debug", "Tags": {"a": "b"}}`}, want: `log-level: debug`},
	{name: "folder", files: map[string]string{
		"00-base.json": `{"tags": {"role": "web", "zone": "a"}, "log_level": "err"}`, "10-deploy.json": `{"event_handlers": ["user:deploy=DIR/h.sh"]}`,
		"20-zone.json": `{"tags": {"zone": "b"}, "event_handlers": ["user:other=DIR/h.sh"]}`, "README": "not read"}, want: `(?s)user:deploy=.*user:other=.*zone: b`},
	{name: "as an editor of Windows saves it", files: map[string]string{"a.json": "\ufeff{\r\n  \"log_level\": \"INFO\"\r\n}\r\n"}, want: `log-level: INFO`},
}

func TestSerfSettingsAreImported(t *testing.T) {
	h := newHost(t)
	// Some settings name other hosts and the default ports, so run the agents in an isolated network.
	if why := lab.WhyNoNetworks(t.Context()); why != "" {
		missing.SkipPrivilegedf(t, "%v", why)
	}
	network, err := lab.NewNetwork(t.Context())
	h.must(err)
	t.Cleanup(func() { h.must(network.Remove()) })
	space, err := network.Add(t.Context(), netip.MustParsePrefix("10.0.0.2/24"))
	h.must(err)
	alone := space.Prefix()
	h.write("h.sh", "echo")
	h.write("x.py", "print()")
	at := homedir.Home(h.PathOf(h.node.Name))
	for i, c := range configurations {
		folder := filepath.Join(h.PathOf("output"), "conf", string(rune('a'+i)))
		h.must(os.MkdirAll(folder, 0o755))
		for name, text := range c.files {
			h.must(os.WriteFile(filepath.Join(folder, name), []byte(h.text(text)), 0o644))
		}
		written := filepath.Join(at.ConfigDir(), "serf.yaml")
		run := func(args ...string) string {
			out, err := h.Lab.Run(t.Context(), lab.Command{Args: append([]string{"--home", string(at)}, args...)})
			if err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
			return out
		}
		said := run("import-serf", folder)
		text, err := os.ReadFile(written)
		if err != nil || !regexp.MustCompile(c.want).Match(text) {
			t.Errorf("%s: %v, got\n%swant %q", c.name, err, text, c.want)
		}
		_, remarks, _ := strings.Cut(said, "Differences from Serf:\n")
		remarks, _, hasSandboxRemark := strings.Cut(remarks, "  handlers: imported handlers run without root")
		if !hasSandboxRemark || (remarks == "") != (c.remarks == "") || !regexp.MustCompile(c.remarks).MatchString(remarks) {
			t.Errorf("%s: it says %q, want %q", c.name, said, c.remarks)
		}
		if err := checkAgentStarts(t.Context(), slices.Concat(alone, []string{h.Bin, "--home", string(at), "agent"})); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		h.must(os.Remove(written))
	}
}

// checkAgentStarts runs an agent until it reports that it is running, and then stops it.
func checkAgentStarts(ctx context.Context, argv []string) error {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	agent := exec.CommandContext(ctx, argv[0], argv[1:]...)
	log, err := agent.StderrPipe()
	if err == nil {
		err = agent.Start()
	}
	if err != nil {
		return err
	}
	var said strings.Builder
	runs := false
	for lines := bufio.NewScanner(log); lines.Scan(); {
		fmt.Fprintln(&said, lines.Text())
		if !runs && strings.Contains(lines.Text(), "agent running!") {
			runs = true
			err = agent.Process.Signal(syscall.SIGTERM)
		}
	}
	if err = errors.Join(err, agent.Wait()); err != nil || !runs {
		return fmt.Errorf("running: %t, %v; it says\n%s", runs, err, &said)
	}
	return nil
}
