package config

import (
	"errors"
	"flag"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// write creates a temporary folder with the given files.
func write(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestFilesAreMergedAsInSerf(t *testing.T) {
	dir := write(t, map[string]string{
		"first.json":          `{"log_level": "DEBUG", "leave_on_terminate": true, "event_handlers": ["a"], "tags": {"role": "web", "zone": "1"}}`,
		"conf/20-later.json":  `{"LOG_LEVEL": "warn", "event_handlers": ["user:x=c"], "tags": {"zone": "2"}, "bind": ""} what follows is not read`,
		"conf/10-early.json":  `{"log_level": "err", "leave_on_terminate": false, "event_handlers": ["b"], "bind": "127.0.0.1:79"}`,
		"conf/30-no.json.bak": `{"log_level": "trace"}`,
		"conf/40/deeper.json": `{"log_level": "trace"}`,
	})
	c, err := Read([]string{filepath.Join(dir, "first.json"), filepath.Join(dir, "conf")}, os.ReadFile)
	if err != nil {
		t.Fatal(err)
	}
	ours, remarks, err := c.Translate(Host{})
	if err != nil || len(remarks) != 0 {
		t.Errorf("got %v, %v", remarks, err)
	}
	want := map[string]any{
		"log-level": "warn", "leave-on-terminate": true, "bind": "127.0.0.1:79",
		"event-handler": []string{"a", "b", "user:x=c"}, "tag": map[string]string{"role": "web", "zone": "2"},
	}
	if diff := cmp.Diff(want, ours); diff != "" {
		t.Error(diff)
	}
}

func TestAllMistakesAreNamedAtOnce(t *testing.T) {
	dir := write(t, map[string]string{
		"a.json": `{"node_nam": "x", "tags": {"a": 1}, "retry_interval": "5", "mdns": {"iface": "x"}, "protocol": "5"}`,
		"b.json": `{`,
	})
	_, err := Read([]string{dir, filepath.Join(dir, "none")}, os.ReadFile)
	if err == nil {
		t.Fatal("got no error")
	}
	for _, want := range []string{`"node_nam"`, "tags: expected NAME: VALUE pairs", `retry_interval: "5"`, `"mdns.iface"`, "protocol: expected a whole number", "b.json: unexpected EOF", "none: no such file"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want also %q", err, want)
		}
	}
}

func TestEachSettingIsTakenOverOrExplained(t *testing.T) {
	for _, o := range options {
		if o.setting == "" && o.hint == "" {
			t.Errorf("%s has no place here, and nothing says what takes it", o.key)
		}
		if what := HintFor(strings.ToUpper(o.key)); !strings.HasPrefix(what, " (a Serf setting)") || !strings.Contains(what, o.setting+o.hint) {
			t.Errorf("%s: got %q", o.key, what)
		}
	}
	if what := HintFor("bnid"); what != "" {
		t.Errorf("bnid is no setting of Serf: got %q", what)
	}
}

func TestSpecialSettingsAreTranslatedWithRemarks(t *testing.T) {
	for name, test := range map[string]struct {
		serf    string
		ours    map[string]any
		remarks string // expected substring of each remark, separated by "|"
	}{
		"a name of this node": {`{"node_name": "web-1"}`, map[string]any{}, ""},
		"another name":        {`{"node_name": "web-2"}`, map[string]any{}, "node_name (-node): the name is in the host's certificate"},
		"a first attempt more": {
			`{"retry_join": ["a"], "retry_max_attempts": 3, "retry_interval": "100ms"}`,
			map[string]any{"retry-join": []string{"a"}, "retry-max": 4, "retry-interval": "1s"}, "retry_interval (-retry-interval): changed to 1s,",
		},
		"too long":  {`{"reconnect_timeout": "8760h", "tombstone_timeout": "0s"}`, map[string]any{"reconnect-timeout": "720h0m0s"}, "reconnect_timeout: changed to 720h0m0s,"},
		"addresses": {`{"advertise": "[::1]:7", "rpc_addr": ":7373", "bind": "::1"}`, map[string]any{"advertise": []string{"[::1]:7"}, "rpc-addr": "0.0.0.0:7373", "bind": "::1"}, ""},
		"a host":    {`{"bind": "localhost:7946"}`, map[string]any{"bind": "127.0.0.1:7946"}, "bind (-bind): set to 127.0.0.1:7946, the current address of localhost:7946"},
		"role":      {`{"role": "db", "tags": {"role": "web"}}`, map[string]any{"tag": map[string]string{"role": "db"}}, ""},
		"tags file": {`{"tags_file": "tags"}`, map[string]any{"tag": map[string]string{"from": "file"}}, "tags_file (-tags-file): imported its tags"},
		"no tags":   {`{"tags_file": "none"}`, map[string]any{}, "tags_file (-tags-file): none does not exist"},
		"discovery": {`{"discover": "My_App", "mdns": {"interface": "eth0", "disable_ipv6": true}}`, map[string]any{"discover": "my-app", "mdns-iface": "eth0"}, "disable_ipv6|changed to my-app:"},
		"names":     {`{"event_handlers": ["user:my event,query:load=x", "user:a/b=y"]}`, map[string]any{"event-handler": []string{"user:my event,query:load=x", "user:a/b=y"}}, `invalid event name "my event"|invalid event name "a/b"`},
		"interface": {`{"interface": "lo", "bind": "0.0.0.0:7"}`, map[string]any{"bind": "127.0.0.1:7"}, "interface (-iface): bind is set to 127.0.0.1:7,"},
		"elsewhere": {`{"interface": "none-7", "discover": "a"}`, map[string]any{"discover": "a", "mdns-iface": "none-7"}, "interface (-iface): this host has no address on none-7: set `bind`"},
		"secrets":   {`{"encrypt_key": "a2V5", "rpc_auth": "s3"}`, map[string]any{}, "encrypt_key (-encrypt): not needed|rpc_auth: create a client"},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := parseFirstValue([]byte(test.serf))
			if err != nil {
				t.Fatal(err)
			}
			ours, remarks, err := c.Translate(Host{Node: "web-1", IsForAnotherHost: name == "elsewhere", Open: func(path string) ([]byte, error) {
				if path == "tags" {
					return []byte(`{"from": "file"}`), nil
				}
				return nil, fs.ErrNotExist
			}})
			if diff := cmp.Diff(test.ours, ours); diff != "" || err != nil {
				t.Errorf("%v %s", err, diff)
			}
			var all []string
			for _, r := range remarks {
				all = append(all, r.Setting+": "+r.NextStep)
			}
			for i, want := range strings.Split(test.remarks, "|") {
				if (want == "") != (len(all) == 0) || len(all) > 0 && (i >= len(all) || !strings.Contains(all[i], want)) {
					t.Errorf("got %q, want %q", all, test.remarks)
				}
			}
		})
	}
}

func TestFlagsOfSerfsAgentAreTranslated(t *testing.T) {
	var c Config
	flags := flag.NewFlagSet("agent", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	c.DefineFlags(flags)
	if err := flags.Parse(strings.Fields("-bind=127.0.0.1 -rejoin -tag a=1 --tag a=2 -tag b= -join x -join y -replay=false -retry-max 2 -event-handler user:x=echo -syslog rest")); err != nil {
		t.Fatal(err)
	}
	ours, remarks, err := c.Translate(Host{})
	want := map[string]any{
		"bind": "127.0.0.1", "rejoin": true, "tag": map[string]string{"a": "2", "b": ""}, "join": []string{"x", "y"},
		"retry-max": 3, "event-handler": []string{"user:x=echo"},
	}
	if diff := cmp.Diff(want, ours); diff != "" || err != nil || len(remarks) != 1 || flags.Arg(0) != "rest" {
		t.Errorf("%v, %v, %s", err, remarks, diff)
	}
	for _, wrong := range []string{"-tag=x", "-retry-max=x", "-retry-interval=5", "-rejoin=perhaps", "-rpc-auth=x"} {
		if err := flags.Parse([]string{wrong}); err == nil {
			t.Errorf("%s was taken", wrong)
		}
	}
}

func TestTagsFileMayHoldNull(t *testing.T) {
	c, err := parseFirstValue([]byte(`{"tags_file": "tags", "tags": {"zone": "a"}, "role": "db"}`))
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := c.Translate(Host{Open: func(string) ([]byte, error) { return []byte("null\n"), nil }})
	want := map[string]any{"tag": map[string]string{"zone": "a", "role": "db"}}
	if !cmp.Equal(got, want) || err != nil {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
}
