package handler

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// Each of these runs exits with 0.
func TestNotesDescribeRefusedWork(t *testing.T) {
	fixture.SkipIfShort(t)
	closed := write(t, filepath.Join(folder(t), "closed"), "", 0o444)
	for name, row := range map[string]struct{ handler, want string }{
		"write that is refused": {"echo x >> " + closed + "; true", `access to "` + closed + `" was denied`},
		"file that is replaced": {"sed -i d " + closed + "; true", `access to "` + filepath.Dir(closed) + "/sed"},
		"job in the background": {"sleep 1000 >/dev/null 2>&1 & echo started", `background processes were killed when the handler exited: "sleep"`},
		"file in the folder":    {"echo x > state", `files left in the temporary folder were deleted: "state"`},
		"service":               {"echo 'Failed to reload x.service: Interactive authentication required.' >&2", "handlers cannot run commands as root; define the command under `actions`"},
		"another user":          {"echo 'Password: su: System error' >&2", "handlers cannot run commands as root"},
		"signal to a service":   {"kill -HUP 999999; true", "a handler can only signal processes that it started"},
		"list of addresses":     {"echo 'Cannot open netlink socket: Operation not permitted' >&2", "the sandbox blocked network access"},
		"memory":                {"echo 'fork: Cannot allocate memory' >&2", "the handler reached its memory limit; raise its `memory` setting"},
		"path of a script":      {"echo 'Permission denied at /srv/add line 2.' >&2", "access to a file was denied, but the program did not print its full path"},
		"connection of bash":    {"echo 'bash: line 1: /dev/tcp/127.0.0.1/80: Operation not permitted' >&2", "the sandbox blocked network access"},
		"complaint":             {"echo odd >&2", ""},
		"nothing":               {"echo x", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			got := runConfig(t, Config{
				Specs: []Spec{everyEvent(row.handler)}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			}, Event{Kind: KindUser, Name: "x"})
			notes := strings.Join(got.Notes, "\n")
			if !got.Done() || !strings.HasPrefix(notes, row.want) || (notes == "") != (row.want == "") {
				t.Errorf("exit %d, %v, notes %q, want 0 and %q", got.ExitCode, got.Err, notes, row.want)
			}
			line := "may not have done all of its work"
			if told := strings.Contains(log.String(), line); told != (name != "nothing") {
				t.Errorf("the run is logged as incomplete: %v\n%s", told, log.String())
			}
		})
	}
}

func TestRefusedPathsAreReadFromStderr(t *testing.T) {
	for text, want := range map[string][]string{
		"/bin/sh: 1: cannot create /etc/hosts: Permission denied\n":                                                 {"/etc/hosts"},
		"/x/handler.sh: line 2: /var/log/x.log: Permission denied":                                                  {"/var/log/x.log"},
		"PermissionError: [Errno 13] Permission denied: '/etc/haproxy/haproxy.cfg'\n":                               {"/etc/haproxy/haproxy.cfg"},
		"Permission denied @ rb_sysopen - /etc/x (Errno::EACCES)":                                                   {"/etc/x"},
		"mv: cannot move 'a' to '/etc/a': Permission denied\nmkdir: ‘/b’: Permission denied\n":                      {"/etc/a", "/b"},
		"tee: /a: Read-only file system\ntee: /a: Read-only file system\n":                                          {"/a"},
		"Permission denied at /tmp/secgossip-run-1/program/add line 2.\n":                                           nil,
		"Can't open '/etc/x': Permission denied at /srv/add.pl line 3.\n":                                           {"/etc/x"},
		"PHP Warning:  file_put_contents(/etc/x): Failed to open stream: Permission denied in /srv/x.php on line 3": {"/etc/x"},
		"/srv/x.rb:3:in `initialize': Permission denied @ rb_sysopen - /etc/x (Errno::EACCES)":                      {"/etc/x"},
		"Error: EACCES: permission denied, open '/etc/x'":                                                           {"/etc/x"},
		"open /etc/x: permission denied":                                                                            {"/etc/x"},
		"java.nio.file.AccessDeniedException: /etc/x":                                                               {"/etc/x"},
		"/bin/sh: 1: cannot create version: Permission denied":                                                      nil,
		"/srv/x.sh: line 3: ./out/version: Permission denied":                                                       nil,
		"bash: line 1: /dev/tcp/127.0.0.1/80: Operation not permitted":                                              nil,
		"git@example.org: Permission denied (publickey).\n/etc/hosts has 3 lines\n/x: not found":                    nil,
		strings.Repeat("/a: Permission denied\n/b: Permission denied\n/c: Permission denied\n/d: Permission denied\n/e: Permission denied\n/f: Permission denied\n", 2): {"/a", "/b", "/c", "/d", "/e"},
	} {
		if diff := cmp.Diff(want, refusedPaths(Output{Head: []byte(text)})); diff != "" {
			t.Errorf("%q (-want +got):\n%s", text, diff)
		}
	}
}
