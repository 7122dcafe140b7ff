package config

import (
	"cmp"
	"fmt"
	"net"
	"strings"
)

// These are the agent's ports while Serf runs on the same host and uses 7946 and 7373. `serf-proxy` and `ui`
// use 7374 and 7375.
const (
	alternateGossipPort = "7947"
	alternateRPCPort    = "7376"
)

// avoidSerfConflicts changes the settings so that the agent can run next to Serf. Serf keeps its ports, join
// addresses and event handlers.
func (t *translation) avoidSerfConflicts() {
	for _, key := range []string{"start_join", "retry_join"} {
		if hosts := t.settingList(key); len(hosts) > 0 {
			o, _ := optionOf(key)
			delete(t.settings, o.setting)
			t.addRemark(key, fmt.Sprintf("omitted: Serf is listening at %s, and `enroll` saved addresses to join",
				strings.Join(hosts, ", ")))
		}
	}
	if len(t.settingList("event_handlers")) > 0 {
		delete(t.settings, "event-handler")
		t.addRemark("event_handlers", "omitted: Serf runs these handlers until you move them to secgossip's settings")
	}
	t.settings["bind"] = withPort(t.settings["bind"], "0.0.0.0", alternateGossipPort)
	t.addRemark("bind", fmt.Sprintf("changed to %s, because Serf keeps its port. Open port %s for TCP and UDP",
		t.settings["bind"], alternateGossipPort))
	if all, ok := t.settings["advertise"].([]string); ok {
		t.settings["advertise"] = []string{withPort(all[0], "", alternateGossipPort)}
	}
	t.settings["rpc-addr"] = withPort(t.settings["rpc-addr"], "127.0.0.1", alternateRPCPort)
	t.addRemark("rpc_addr", fmt.Sprintf("changed to %s, because Serf keeps its port", t.settings["rpc-addr"]))
}

// warnOfSerfConflicts adds a remark if a setting prevents the agent from running while Serf still runs.
func (t *translation) warnOfSerfConflicts() {
	for _, key := range []string{"start_join", "retry_join", "bind", "rpc_addr"} {
		if _, set := t.values[key]; set {
			t.addRemark(key, "imported unchanged: stop Serf first, here and at the join addresses. "+
				"To keep Serf running, import its settings with --beside")
			return // one remark covers all conflicts
		}
	}
}

// withPort returns address with its port replaced. If address has no host, the result uses host.
func withPort(address any, host, port string) string {
	text, _ := address.(string)
	on, _, err := net.SplitHostPort(text)
	if err != nil {
		on = text
	}
	return net.JoinHostPort(cmp.Or(on, host), port)
}
