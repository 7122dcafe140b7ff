package manual

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/machine"
)

// serfUnit is a typical systemd unit for Serf, which also records each request for a reload.
const serfUnit = `[Service]
ExecStart=/usr/local/bin/serf agent -config-dir=/etc/serf
ExecReload=/bin/kill -HUP $MAINPID
ExecReload=/bin/sh -c 'echo reload >>/srv/reloads'
KillSignal=SIGINT

[Install]
WantedBy=multi-user.target
`

// serfHandlers holds two typical Serf handlers, which deploy and remove hosts from a load balancer. Each
// records its runs.
var serfHandlers = map[string]string{
	"deploy": "#!/bin/sh\necho \"$(cat)\" >> /srv/deploys\n",
	"remove": "#!/bin/sh\ncut -f 1 >> /srv/removed\n",
}

// A real Serf cluster migrates as docs/guides/serf.md describes. After every step on every host, a deploy event runs
// exactly once on each host. No host is removed from the load balancer before its agent restarts.
func TestClusterOfSerfMovesHostByHost(t *testing.T) {
	h := newHosts(t, "web-1", "web-2")
	genuine := filepath.Join(t.TempDir(), "serf")
	build := exec.CommandContext(t.Context(), "go", "-C", "../../../../compat", "build", "-buildvcs=false", "-o", genuine, "github.com/hashicorp/serf/cmd/serf")
	if said, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	for name, m := range h {
		m.Install(genuine, "usr/local/bin/serf")
		m.Write("etc/systemd/system/serf.service", serfUnit, 0o644)
		m.Write("etc/serf/agent.json", fmt.Sprintf(`{"node_name": %q, "advertise": %q, "tags": {"role": "web"}, "retry_join": [%q]}`,
			name, addresses[name], addresses["web-1"]), 0o644)
		m.Write("etc/serf/handlers.json", `{"event_handlers": ["user:deploy=/usr/local/lib/deploy", "member-leave,member-failed,member-reap=/usr/local/lib/remove"]}`, 0o644)
		for handler, script := range serfHandlers {
			m.Write("usr/local/lib/"+handler, script, 0o755)
		}
		m.Write("srv/deploys", "", 0o666)
		m.Write("srv/removed", "", 0o666)
		m.Write("srv/reloads", "", 0o644)
		m.MustRun("systemctl", "start", "serf")
	}
	h["web-1"].Await("the members of Serf", func() (string, bool) {
		out, _ := h["web-1"].Run("serf", "members")
		return out, strings.Count(out, "alive") == 2
	})

	// deploy fires an event with the current `serf` command of a host, and waits until it has run on both
	// hosts.
	var want []string
	deploy := func(caller string) {
		version := fmt.Sprintf("v%d", len(want)+1)
		want = append(want, version)
		h[caller].MustRun("serf", "event", "-coalesce=false", "deploy", version)
		for name, m := range h {
			m.Await(version+" on "+name, func() (string, bool) {
				got := m.MustRun("cat", "/srv/deploys")
				return got, slices.Contains(strings.Fields(got), version)
			})
		}
	}
	const page = "docs/guides/serf.md"
	restarted := false
	for _, s := range stepsOf(t, page) {
		for _, name := range s.hosts {
			m := h[name]
			if removed := m.MustRun("cat", "/srv/removed"); removed != "" && !restarted {
				t.Errorf("before %q, %s has removed %q", s.section, name, removed)
			}
			restarted = restarted || strings.Contains(s.script, "restart")
			if strings.Contains(s.script, "handlers.yaml") {
				m.Write("etc/secgossip/config.d/writable.yaml", "handler-writable: [/srv/deploys, /srv/removed]\n", 0o644)
			}
			h.runStep(t, page, s, name)
			awaitSerfReloads(m)
			for caller := range h {
				deploy(caller)
			}
		}
	}
	h.awaitMembers("web-2", "web-1", "web-2")
	for name, m := range h {
		if got := strings.Fields(m.MustRun("cat", "/srv/deploys")); !slices.Equal(got, want) {
			t.Errorf("on %s ran %q, want each of %d deploys once", name, got, len(want))
		}
	}
}

// awaitSerfReloads waits until Serf has handled each request for a reload. A reload waits for the previous one, which
// gossips the tags for about a second.
func awaitSerfReloads(m *machine.Machine) {
	requests := strings.Count(m.MustRun("cat", "/srv/reloads"), "reload")
	m.Await("the reloads of Serf", func() (string, bool) {
		log, _ := m.Run("journalctl", "--no-pager", "--output=cat", "--unit=serf")
		return log, strings.Count(log, "Reloading configuration") >= requests
	})
}
