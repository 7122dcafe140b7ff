package config

import (
	"cmp"
	"fmt"
	"net"
	"strings"
)

// The ports of an agent beside Serf, which has 7946 and 7373. `serf-proxy` and `ui` have those between.
const (
	alternateGossipPort = "7947"
	alternateRPCPort    = "7376"
)

// avoidSerfConflicts leaves to Serf what both agents cannot have.
func (t *translation) avoidSerfConflicts() {
	for _, key := range []string{"start_join", "retry_join"} {
		if hosts := t.settingList(key); len(hosts) > 0 {
			o, _ := optionOf(key)
			delete(t.settings, o.setting)
			t.addRemark(key, fmt.Sprintf("left out: Serf answers at %s, and `enroll` has noted where the members are", strings.Join(hosts, ", ")))
		}
	}
	if len(t.settingList("event_handlers")) > 0 {
		delete(t.settings, "event-handler")
		t.addRemark("event_handlers", "left out: Serf runs them, until you move them from its settings to those here")
	}
	t.settings["bind"] = withPort(t.settings["bind"], "0.0.0.0", alternateGossipPort)
	t.addRemark("bind", fmt.Sprintf("%s here, because Serf has its port. Open port %s, TCP and UDP", t.settings["bind"], alternateGossipPort))
	if all, ok := t.settings["advertise"].([]string); ok {
		t.settings["advertise"] = []string{withPort(all[0], "", alternateGossipPort)}
	}
	t.settings["rpc-addr"] = withPort(t.settings["rpc-addr"], "127.0.0.1", alternateRPCPort)
	t.addRemark("rpc_addr", fmt.Sprintf("%s here, because Serf has its port", t.settings["rpc-addr"]))
}

// warnOfSerfConflicts names the settings with which no agent runs as long as Serf does.
func (t *translation) warnOfSerfConflicts() {
	for _, key := range []string{"start_join", "retry_join", "bind", "rpc_addr"} {
		if _, set := t.values[key]; set {
			t.addRemark(key, "taken over as it is: stop Serf first, here and on the hosts to join by. While it still runs, import its settings with --beside")
			return // once for all
		}
	}
}

// withPort returns the host of an address, or another if it has none, with a port.
func withPort(address any, host, port string) string {
	text, _ := address.(string)
	on, _, err := net.SplitHostPort(text)
	if err != nil {
		on = text
	}
	return net.JoinHostPort(cmp.Or(on, host), port)
}
