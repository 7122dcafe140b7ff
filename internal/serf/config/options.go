// Package config reads the settings of a Serf agent and translates them to secgossip settings.
//
// Read and Config.DefineFlags fill a Config from files and from the command line. Config.Translate returns the
// equivalent settings, and a Remark for each setting that it dropped or changed. The table options lists
// every Serf setting with its replacement.
package config

import "strings"

// kind is the type of an option's value.
type kind int

const (
	text     kind = iota
	number        // an integer
	yesNo         // true or false
	duration      // Go syntax, such as 30s
	list          // a list of strings
	table         // a map from names to strings
)

// option describes a Serf setting and its equivalent in secgossip.
type option struct {
	key     string // key in Serf's files; nested keys use a dot, as in mdns.interface
	flag    string // flag of `serf agent`; empty if there is no flag
	kind    kind
	setting string // equivalent secgossip setting; empty if there is none
	hint    string // advice for the user if there is no equivalent setting
}

const (
	keysHint    = "not needed: every packet is encrypted, and keepers create and rotate the keys"
	limitsHint  = "not needed: queries can be up to 512 bytes, and events and answers up to 1 MiB"
	namesHint   = "not needed: a host's name is bound to its key"
	logHint     = "the log goes to stderr, which systemd stores; elsewhere, pipe it to `logger`"
	metricsHint = "set metrics-addr, and let Prometheus read the metrics there"
	familyHint  = "not needed: multicast DNS uses the host's IP versions"
)

// options lists all settings of Serf 0.11.
var options = []option{
	{key: "advertise", flag: "advertise", kind: text, setting: "advertise"},
	{key: "bind", flag: "bind", kind: text, setting: "bind"},
	{key: "broadcast_timeout", flag: "broadcast-timeout", kind: duration, hint: "not needed: commands have --timeout"},
	{key: "disable_coordinates", kind: yesNo, hint: "not possible: failure detection and rtt use coordinates"},
	{key: "disable_name_resolution", kind: yesNo, hint: namesHint},
	{key: "discover", flag: "discover", kind: text, setting: "discover"},
	{key: "enable_compression", flag: "disable-compression", kind: yesNo, hint: "nothing is compressed: the length of a packet would reveal its content"},
	{key: "enable_syslog", flag: "syslog", kind: yesNo, hint: logHint},
	{key: "encrypt_key", flag: "encrypt", kind: text, hint: keysHint},
	{key: "event_handlers", flag: "event-handler", kind: list, setting: "event-handler"},
	{key: "interface", flag: "iface", kind: text, hint: "set bind to the address of that interface"},
	{key: "keyring_file", flag: "keyring-file", kind: text, hint: keysHint},
	{key: "leave_on_terminate", kind: yesNo, setting: "leave-on-terminate"},
	{key: "log_level", flag: "log-level", kind: text, setting: "log-level"},
	{key: "mdns.disable_ipv4", flag: "mdns-disable-ipv4", kind: yesNo, hint: familyHint},
	{key: "mdns.disable_ipv6", flag: "mdns-disable-ipv6", kind: yesNo, hint: familyHint},
	{key: "mdns.interface", flag: "mdns-iface", kind: text, setting: "mdns-iface"},
	{key: "msgpackusenewtimeformat", kind: yesNo, hint: "not needed: no message uses that time format"},
	{key: "node_name", flag: "node", kind: text, hint: "the name is in the host's certificate: pass it to `secgossip init --cluster CLUSTER --node NAME`, or to `secgossip invite NAME` on a keeper"},
	{key: "profile", flag: "profile", kind: text, setting: "profile"},
	{key: "protocol", flag: "protocol", kind: number, hint: "not needed: agents of different versions understand each other"},
	{key: "query_response_size_limit", kind: number, hint: limitsHint},
	{key: "query_size_limit", kind: number, hint: limitsHint},
	{key: "reconnect_interval", kind: duration, hint: "not needed: agents retry a failed host every 2 s"},
	{key: "reconnect_timeout", kind: duration, setting: "reconnect-timeout"},
	{key: "rejoin_after_leave", flag: "rejoin", kind: yesNo, setting: "rejoin"},
	{key: "replay_on_join", flag: "replay", kind: yesNo, setting: "replay"},
	{key: "retry_interval", flag: "retry-interval", kind: duration, setting: "retry-interval"},
	{key: "retry_join", flag: "retry-join", kind: list, setting: "retry-join"},
	{key: "retry_max_attempts", flag: "retry-max", kind: number, setting: "retry-max"},
	{key: "role", flag: "role", kind: text, hint: "set the `role` tag"},
	{key: "rpc_addr", flag: "rpc-addr", kind: text, setting: "rpc-addr"},
	{key: "rpc_auth", kind: text, hint: "create a client for each caller: `secgossip invite client NAME --grant GRANT`"},
	{key: "skip_leave_on_interrupt", kind: yesNo, setting: "skip-leave-on-interrupt"},
	{key: "snapshot_path", flag: "snapshot", kind: text, hint: "not needed: the agent remembers hosts and events in its state directory"},
	{key: "start_join", flag: "join", kind: list, setting: "join"},
	{key: "statsd_addr", kind: text, hint: metricsHint},
	{key: "statsite_addr", kind: text, hint: metricsHint},
	{key: "syslog_facility", kind: text, hint: logHint},
	{key: "tags", flag: "tag", kind: table, setting: "tag"},
	{key: "tags_file", flag: "tags-file", kind: text, hint: "set tags with `tag`; tags set by clients are kept in the state directory"},
	{key: "tombstone_timeout", kind: duration, setting: "tombstone-timeout"},
	{key: "user_event_size_limit", kind: number, hint: limitsHint},
	{key: "validate_node_names", kind: yesNo, hint: namesHint},
}

// optionOf returns the option with the given key. Like Serf, it ignores case.
func optionOf(key string) (option, bool) {
	for _, o := range options {
		if strings.EqualFold(o.key, key) {
			return o, true
		}
	}
	return option{}, false
}

// HintFor returns a phrase that names the replacement for a Serf setting. Callers append the phrase to the
// key. The result is empty if Serf has no such key.
func HintFor(key string) string {
	if strings.EqualFold(key, "mdns") {
		key = "mdns.interface"
	}
	o, ok := optionOf(key)
	switch {
	case !ok:
		return ""
	case o.setting != "":
		return " (a Serf setting); did you mean " + o.setting + "?"
	}
	return " (a Serf setting): " + o.hint
}
