package migration

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"
)

// calls lists typical invocations of `serf` in scripts. They run on a single host, web-1, which has the tag
// role=web and a handler for the query "load".
var calls = []struct {
	line string
	code int
	want string // regular expression for the whole standard output
}{
	{"members", 0, `web-1  127\.0\.0\.1:\d+  alive  role=web\n`},
	{"members -status=alive | awk '{print $1}'", 0, `web-1\n`},
	{"members --status alive --tag role=web", 0, `web-1 .*\n`},
	{"members -status failed", 0, `\n`},
	{"members -name 'web-.*' -detailed", 0, `web-1  \S+  alive  role=web  Protocol Version: 5  Available Protocol Range: \[2, 5\]\n`},
	{"members -tag 'zone=.*'", 0, `web-1 .*\n`},
	{"members -role web", 0, `Deprecation warning: 'Role' has been replaced with 'Tags'\nweb-1 .*\n`},
	{"members -format=json", 0, `\{\n  "members": \[\n    \{\n      "name": "web-1",\n      "addr": "127\.0\.0\.1:\d+",\n      "port": \d+,\n      "tags": \{\n        "role": "web"\n      \},\n      "status": "alive",\n      "protocol": \{\n        "max": 5,\n        "min": 2,\n        "version": 5\n      \}\n    \}\n  \]\n\}\n`},
	{"members -format json -name nobody", 0, `\{\n  "members": null\n\}\n`},
	{"members -status='(alive|failed)' -tag role=web -tag zone=x", 0, `\n`},
	{"members -format xml", 1, `Encoding error: Invalid output format "xml"\n`},
	{"members -name '('", 1, `Error retrieving members: client closed\n`},
	{"event deploy v1", 0, `Event 'deploy' dispatched! Coalescing enabled: true\n`},
	{"event -coalesce=false deploy -1", 0, `Event 'deploy' dispatched! Coalescing enabled: false\n`},
	{"event", 1, `An event name must be specified\.\n\nUsage: serf event (?s:.*)`},
	{"event a b c", 1, `Too many command line arguments\. Only a name and payload must be specified\.\n\nUsage: (?s:.*)`},
	{"query load", 0, `Query 'load' dispatched\n(Ack from 'web-1'\nResponse from 'web-1': 0\.1|Response from 'web-1': 0\.1\nAck from 'web-1')\nTotal Acks: 1\nTotal Responses: 1\n`},
	{"query -no-ack -timeout=500ms load", 0, `Query 'load' dispatched\nResponse from 'web-1': 0\.1\nTotal Responses: 1\n`},
	{"query -format=json load", 0, `\{\n  "Acks": \[\n    "web-1"\n  \],\n  "Responses": \{\n    "web-1": "0\.1\\n"\n  \}\n\}\n`},
	{"query -format json -no-ack -node web-9 load", 0, `\{\n  "Acks": null,\n  "Responses": \{\}\n\}\n`},
	{"query -tag role=we load", 0, `(?s:.*)Total Responses: 1\n`},
	{"query -relay-factor 256 load", 1, `Relay factor must be between 0 and 255\n`},
	{"query -format xml load", 1, `Invalid format: xml\n`},
	{"info | grep -A1 '^agent:'", 0, `agent:\n\tname = web-1\n`},
	{"info -format json | grep -c -e '\"event_handlers\"' -e '\"query:load\"' -e '\"member_time\"' -e '\"runtime\"' -e '\"tags\"'", 0, `5\n`},
	{"tags -set zone=a -set x=y", 0, `Successfully updated agent tags\n`},
	{"tags -delete zone -delete x", 0, `Successfully updated agent tags\n`},
	{"tags", 1, `Usage: serf tags (?s:.*)`},
	{"tags -set x", 1, `Error: Invalid tag: 'x'\n`},
	{"join", 1, `At least one address to join must be specified\.\n\nUsage: (?s:.*)`},
	{"join 127.0.0.1:9", 1, `Error joining the cluster: (?s:.*)`},
	{"force-leave nobody", 0, ``},
	{"force-leave", 1, `A node name must be specified to force leave\.\n\nUsage: (?s:.*)`},
	{"rtt web-1", 0, `Estimated web-1 <-> web-1 rtt: \d+\.\d{3} ms\n`},
	{"rtt web-9", 1, `Could not find a coordinate for node "web-9"\n`},
	{"reachability", 0, `Total members: 1, live members: 1\nStarting reachability test\.\.\.\nSuccessfully contacted all live nodes\n`},
	{"reachability -verbose", 0, `(?s:.*)\tAck from 'web-1'\nQuery time: \d\.\d\d sec, time to last response: \d\.\d\d sec\n(?s:.*)`},
	{"keys -list", 0, `==> Asking all members for installed keys\.\.\.\n==> Keys gathered, listing cluster keys\.\.\.\n\n\S+  \[1/1\]\n`},
	{"keys -use x -list", 1, `Only one of -install, -use, -remove, or -list allowed\n`},
	{"keygen | tr -d '\\n' | wc -c", 0, `44\n`},
	{"keygen -h", 0, ``},
	{"version", 0, `0\.11\.0\nAgent Protocol: 5 \(Understands back to: 2\)\n`},
	{"--version", 0, `0\.11\.0\n.*\n`},
	{"", 127, ``},
	{"nonsense", 127, ``},
	{"members -rpc-addr=127.0.0.1:9", 1, `Error connecting to Serf agent: dial tcp 127\.0\.0\.1:9: connect: connection refused\n`},
	{"members -rpc-auth=secret -rpc-addr=$SERF_RPC_ADDR", 0, `web-1 .*\n`},
	{"leave", 0, `Graceful leave complete\n`},
}

func TestSerfCommandsPrintSerfsOutput(t *testing.T) {
	h := newHost(t)
	h.write("load", "#!/bin/sh\necho 0.1\n")
	h.writeSettings("profile: local\ntag: {role: web}\nevent-handler: ['query:load=DIR/load']\n")
	h.must(h.Start(t.Context(), h.node))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, call := range calls {
		out, code := h.serf(ctx, call.line)
		if code != call.code || !regexp.MustCompile(`^`+call.want+`$`).MatchString(out) {
			t.Errorf("serf %s: exit code %d, want %d; it says\n%swant %s", call.line, code, call.code, out, strings.ReplaceAll(call.want, `\n`, "\n"))
		}
	}
}
