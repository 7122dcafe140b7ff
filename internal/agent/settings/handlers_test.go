package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/secgossip/secgossip/handler"
)

func TestHandlerSettingsAreParsed(t *testing.T) {
	settings := mustParse(t, `
event-handler: [user=/bin/true]
handlers:
- name: deploy
  on: [user:deploy, "member-join,member-leave"]
  run: /bin/false
  user: deploy
  writable: [/srv]
  readable: [/srv, /opt]
  network: yes
  client: /srv/client
  actions: [reload, stop]
  timeout: 5m
  concurrency: 2
  queue: 128
  memory: 1GiB
  processes: 8
  open-files: 500
  file-size: 64KiB
  scratch-size: 2GiB
  input: json
  idempotent: yes
  sandbox: reduced
- run: /bin/echo
  on: user
  writable: /srv
  actions: stop
actions:
  reload: systemctl reload proxy
  stop: exit
`)
	filter := func(text string) handler.Filter {
		f, err := handler.ParseFilter(text)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	want := []handler.Spec{
		{Filters: []handler.Filter{filter("user")}, Program: "/bin/true"},
		{
			Name: "deploy", Filters: []handler.Filter{filter("user:deploy"), filter("member-join"), filter("member-leave")}, Program: "/bin/false",
			Settings: handler.Settings{
				User: "deploy", Writable: []string{"/srv"}, Readable: []string{"/srv", "/opt"}, Network: true, Client: "/srv/client", Actions: map[string]string{"reload": "systemctl reload proxy", "stop": "exit"}, Timeout: 5 * time.Minute,
				Concurrency: 2, Queue: 128, Memory: 1 << 30, Processes: 8, OpenFiles: 500, FileSize: 64 << 10, ScratchSize: 2 << 30, Input: handler.InputJSON, Idempotent: true,
				Sandbox: handler.Reduced,
			},
		},
		{Filters: []handler.Filter{filter("user")}, Program: "/bin/echo", Settings: handler.Settings{Writable: []string{"/srv"}, Actions: map[string]string{"stop": "exit"}}},
	}
	if diff := cmp.Diff(want, settings.Handlers); diff != "" {
		t.Errorf("handlers (-want +got):\n%s", diff)
	}
	if got := settings.MaxConcurrentRuns(); got != 4 {
		t.Errorf("%d runs at once, want 4", got)
	}
}

func TestMistakesInAHandlerAreReportedWithTheirLines(t *testing.T) {
	for name, test := range map[string]struct{ text, want string }{
		"unknown keys": {"handlers:\n- run: a\n  shell: b\n- run: c\n  environment: d", "line 3: unknown key \"shell\"\nline 5: unknown key \"environment\""},
		"key twice":    {"handlers:\n- run: a\n  run: b", `line 3: "run" is already set at line 2; merge the two`},
		"no list":      {"handlers: a", "line 1: expected a list, found a string"},
		"by name":      {"handlers: {deploy: {run: a}}", `line 1: unknown key "deploy"`},
		"text":         {"handlers: [a]", "line 1: expected handler settings as KEY: VALUE pairs, found a string"},
		"list":         {"handlers: [{run: [a]}]", "line 1: expected a single value, found a list"},
		"on":           {"handlers:\n- run: a\n  on: {a: b}", "line 3: expected a list, found a mapping"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := decodeFile("", []byte(test.text)); err == nil || err.Error() != test.want {
				t.Errorf("got\n%v\nwant\n%s", err, test.want)
			}
		})
	}
}

func TestEveryProblemOfAHandlerIsReportedAtOnce(t *testing.T) {
	_, err := valuesOf(t, `
handlers:
- {name: a b, on: deploy, network: maybe, timeout: 5, concurrency: 0, queue: 2000000, memory: 1, processes: -1, writable: [""],
   readable: [" "], actions: reload, open-files: 0, file-size: 1TiB, scratch-size: 0, input: xml, idempotent: 2, sandbox: off}
- {name: twice, run: a}
- {name: twice, run: "b\0"}
actions: {a b: exit, none: ""}
`).Parse()
	if err == nil {
		t.Fatal("got no error")
	}
	for _, want := range []string{
		`actions: "reload": there is no such action`, `"a b": an action's name must be`, `action "none": "" is not a command`,
		`handlers: "a b": run: no program specified`, `handlers: "a b": name: "a b"`, `handlers: "a b": on: "deploy" is not a filter`,
		`network: "maybe": use yes or no`, `timeout: "5": expected a duration`, `concurrency: "0"`, "queue 2000000", `memory: "1": expected`,
		`processes: "-1"`, `file-size: "1TiB"`, `input "xml"`, `idempotent: "2"`, `sandbox "off"`, `open-files: "0"`, `scratch-size: "0"`,
		`writable: "": the path is empty`, `readable: " ": the path is empty`,
		`handlers: "twice": two handlers`, `handlers: "twice": run: a path cannot contain a NUL byte`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got\n%v\nwant it to hold %s", err, want)
		}
	}
}

func TestNetworkOfAllHandlersIsOverruledByTheirOwnSettings(t *testing.T) {
	settings := mustParse(t, "handler-network: yes\nevent-handler: [user=/bin/true]\nhandlers:\n- run: a\n- {run: b, network: no}\n")
	var got []bool
	for _, spec := range settings.Handlers {
		got = append(got, spec.Settings.Network)
	}
	if diff := cmp.Diff([]bool{true, true, false}, got); diff != "" {
		t.Errorf("who may use the network (-want +got):\n%s", diff)
	}
}

func TestGroupsAndHomeOfAllHandlersAreOverruledByTheirOwnSettings(t *testing.T) {
	settings := mustParse(t, "handler-groups: yes\nhandler-home: yes\nevent-handler: [user=/bin/true]\n"+
		"handlers:\n- {run: a, home: no}\n- {run: b, groups: no}\n")
	var got [][2]bool
	for _, spec := range settings.Handlers {
		got = append(got, [2]bool{spec.Settings.Groups, spec.Settings.Home})
	}
	if diff := cmp.Diff([][2]bool{{true, true}, {true, false}, {false, true}}, got); diff != "" {
		t.Errorf("groups and home (-want +got):\n%s", diff)
	}
}
