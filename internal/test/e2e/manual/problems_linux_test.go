package manual

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
)

// fault describes a fault that the test injects on a host.
type fault struct {
	host          string // host on which the fault is injected
	inject        string // commands that cause the fault
	statusPattern string // regular expression for the output of status on another host
	logPattern    string // regular expression for the log of that other host; optional
	repair        string // commands that remove the fault
}

// `status` on another host reports each fault, and the warning disappears after the repair.
// internal/test/docs/symptoms_test.go names the tests of other faults.
func TestStatusNamesTheProblemsOfOtherHosts(t *testing.T) {
	h := newHosts(t, "web-1", "web-2", "web-3")
	h.createClusterOnHost(t)
	h["web-1"].Write("root/site/app/handlers/deploy", "#!/bin/sh\ntest ! -e /srv/broken\n", 0o755)
	h.writeHostsFile("app", firstHosts...)
	run(h["web-1"], "secgossip apply site/hosts")
	shows := func(by, command, want string) {
		t.Helper()
		h[by].Await(fmt.Sprintf("%s on %s shows %s", command, by, want), func() (string, bool) {
			out, _ := h[by].Run("sh", "-c", command)
			return out, regexp.MustCompile(want).MatchString(out)
		})
	}
	const status, isWell = "secgossip status", `(?s)^[^W]*(All is well|TO DO)`
	deploy := func() { _, _ = h["web-1"].Run("secgossip", "event", "--wait=done:5s", "deploy", "v2") }
	for _, atOnce := range [][]fault{{{
		host: "web-2", inject: `chmod 757 /etc/secgossip/handlers/deploy`,
		statusPattern: `web-2: handler .*deploy is degraded: .* can be written to by others \(mode 0757\)\.\n  hint: web-2 suggests this fix for that host: chmod`,
		repair:        `chmod 755 /etc/secgossip/handlers/deploy`,
	}, {
		host: "web-3", inject: `mkdir -p /var/lib/secgossip/state/clocks.new/x`,
		statusPattern: `web-3: files cannot be written: clocks`,
		repair:        `rm -r /var/lib/secgossip/state/clocks.new`,
	}}, {{
		host: "web-2", inject: `touch /srv/broken`,
		statusPattern: `web-2: handler .* failed for user:deploy at .* \(exit code 1\)`,
		repair:        `rm /srv/broken`,
	}, {
		host: "web-3", inject: closePort("udp"),
		statusPattern: `web-3: no UDP traffic from other hosts reaches this host`,
		logPattern:    `udp to a host is blocked; falling back to tcp" node=web-3`,
		repair:        `nft flush ruleset`,
	}}, {{
		host: "web-2", inject: `systemd-run --unit=other --socket-property=ListenStream=127.0.0.1:9100 --socket-property=Accept=yes true
echo 'metrics-addr: 127.0.0.1:9100' >> /etc/secgossip/config.yaml; systemctl restart secgossip`,
		statusPattern: `web-2: the agent cannot listen on 127\.0\.0\.1:9100 \(metrics-addr\)`,
		repair:        `systemctl stop other.socket`,
	}, {
		host: "web-3", inject: closePort("tcp") + "; systemctl restart secgossip",
		statusPattern: `web-3: other hosts cannot open a TCP connection to this host at 192\.0\.2\.33:7946`,
		repair:        `nft flush ruleset`,
	}}} {
		for _, one := range atOnce {
			run(h[one.host], one.inject)
		}
		deploy()
		for _, one := range atOnce {
			shows("web-1", status, `WARNING: `+one.statusPattern)
			shows("web-1", "journalctl --no-pager --output=cat --unit=secgossip", one.logPattern)
		}
		for _, one := range atOnce {
			run(h[one.host], one.repair)
		}
		deploy()
		shows("web-1", status, isWell)
	}

	// Two hosts lose power at once and miss an event. The agent of web-2 then fails to start because of
	// invalid settings.
	run(h["web-2"], `cp /etc/secgossip/config.yaml . && echo 'metrics-addr: 127.0.0.1:9101' >> /etc/secgossip/config.yaml`)
	h["web-2"].CutPower()
	h["web-3"].CutPower()
	shows("web-1", status, `no answer from web-2, web-3`)
	shows("web-1", "secgossip members", `(?m)^web-2 .* failed`)
	run(h["web-1"], `secgossip event --no-wait --ttl=1s deploy v3; sleep 1`) // wait until the event has expired
	h["web-2"].Boot()
	h["web-3"].Boot()
	shows("web-2", "journalctl --no-pager --output=cat --unit=secgossip", `"metrics-addr" is already set at line`)
	shows("web-1", status, `no answer from web-2\.`)
	run(h["web-2"], `cp config.yaml /etc/secgossip && systemctl restart secgossip`)
	shows("web-1", status, `web-2, web-3: .*deploy`)
	run(h["web-1"], "secgossip event --wait=done deploy v3") // only the missed payload clears the warning
	shows("web-1", status, isWell)
}

// closePort returns a command that drops the incoming traffic of one protocol on port 7946.
func closePort(protocol string) string {
	return "nft add table inet wall && nft add chain inet wall in '{ type filter hook input priority 0; }' && nft add rule inet wall in " + protocol + " dport 7946 drop"
}

func run(m *machine.Machine, script string) {
	m.T.Helper()
	m.MustRun("sh", "-c", "cd; "+strings.TrimSpace(script))
}
