package handler

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// Typical handlers of Serf users must work unchanged. DIR stands for the folder with the handler's files, and
// OUT for a writable folder.
func TestHandlersForSerf(t *testing.T) {
	skipIfShort(t)
	deploy := Event{Kind: KindUser, Name: "deploy", LTime: 7, Payload: []byte("v1")}
	join := Event{Kind: KindMemberJoin, Members: []Member{{Name: "web1", Role: "web"}, {Name: "web2"}}}
	ask := Event{Kind: KindQuery, Name: "load"}
	for name, row := range map[string]struct {
		handler string
		files   map[string]string
		event   Event
		output  string // expected standard output; empty accepts any
		file    string // expected content of OUT/file
	}{
		"bare name":               {handler: "query:load=uname", event: ask},
		"bare name and arguments": {handler: "query:load=echo up  $((1 + 1))", event: ask, output: "up 2\n"},
		"program and arguments":   {handler: "user=DIR/report --to OUT/file", files: map[string]string{"report": "#!/bin/sh\nshift; cat > \"$1\""}, event: deploy, file: "v1\n"},
		"interpreter and script":  {handler: "user=sh -e DIR/x", files: map[string]string{"x": "cat; echo $0"}, event: deploy, output: "v1\nDIR/x\n"},
		"redirection":             {handler: "user=/bin/cat >> OUT/file 2>&1", event: deploy, file: "v1\n"},
		"pipeline":                {handler: "member-join=cut -f1 | sort -r > OUT/file", event: join, file: "web2\nweb1\n"},
		"two commands":            {handler: "user=cat > OUT/new && mv OUT/new OUT/file", event: deploy, file: "v1\n"},
		"variables":               {handler: "user=echo $SERF_USER_EVENT $SERF_USER_LTIME", event: deploy, output: "deploy 7\n"},
		"equals sign":             {handler: "user:deploy=A=b; echo $A", event: deploy, output: "b\n"},
		"script without #!":       {handler: "user=DIR/plain", files: map[string]string{"plain": "echo \"heard $SERF_EVENT\""}, event: deploy, output: "heard user\n"},
		"path with a blank":       {handler: "user=DIR/my handler.sh", files: map[string]string{"my handler.sh": "#!/bin/sh\necho $#"}, event: deploy, output: "0\n"},
		"payload is a script":     {handler: "query:sh=/bin/sh", event: Event{Kind: KindQuery, Name: "sh", Payload: []byte("echo x")}, output: "x\n"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, out := folder(t), writableFolder(t)
			place := strings.NewReplacer("DIR", dir, "OUT", out).Replace
			for file, text := range row.files {
				write(t, filepath.Join(dir, file), place(text), 0o755)
			}
			config := Config{
				Specs: []Spec{mustSpec(t, place(row.handler))}, Settings: Settings{Writable: []string{out}},
			}
			got := runConfig(t, config, row.event)
			if !got.Done() || row.output != "" && got.Stdout.String() != place(row.output) {
				t.Errorf("exit %d, %v, output %q, %s, want 0 and %q", got.ExitCode, got.Err, got.Stdout, got.Stderr,
					row.output)
			}
			if text, err := os.ReadFile(filepath.Join(out, "file")); row.file != "" &&
				(err != nil || string(text) != row.file) {
				t.Errorf("it has written %q, %v, want %q", text, err, row.file)
			}
		})
	}
}

func TestCommandLinesAreDistinguishedFromPaths(t *testing.T) {
	dir := folder(t)
	t.Chdir(dir)
	write(t, "here", "", 0o755)
	write(t, "a file", "", 0o755)
	for text, want := range map[string]bool{
		"/no/such/program": false, "./later": false, "sub/later": false, "here": false, "a file": false, dir + "/a file": false,
		"uname": true, "/no/such/program x": true, "cat|wc": true, "mistyped.sh": false, "/bin/x>y": true, "~/x": true, "/bin/$x": true,
		"/": false, "cat\t": true, "/a\nb": true,
	} {
		if got := newHostChecks().detectShell(Spec{Program: text}).Shell; got != want {
			t.Errorf("%q: command line %v, want %v", text, got, want)
		}
	}
}

// Threat L06: the first program of a command line gets the same checks as a handler's program.
func TestProgramOfACommandLineIsChecked(t *testing.T) {
	skipIfShort(t)
	needConfinement(t)
	program := script(t, "echo $1")
	results := make(chan Result, 1)
	r := launch(t, Config{Specs: []Spec{everyEvent(program + " ran")}, OnResult: func(r Result) { results <- r }})
	for _, step := range []struct {
		mode os.FileMode
		want string
	}{{0o755, ""}, {0o757, "chmod go-w"}} {
		if err := os.Chmod(program, step.mode); err != nil {
			t.Fatal(err)
		}
		deliver(r, Event{Kind: KindQuery, Name: "x"}) // an event would wait for the repair
		got := receive(t, results)
		if got.Started != (step.want == "") || got.Err != nil && !strings.Contains(got.Err.Error(), step.want) {
			t.Errorf("mode %o: started %v, %v, want %q", step.mode, got.Started, got.Err, step.want)
		}
	}
	for line, want := range map[string]string{
		program + " x": "chmod go-w", "/no/such/program x": "no such file", "./handler.sh x": "use an absolute path",
	} {
		err := checkConfig(Config{Specs: []Spec{everyEvent(line)}, ScratchRoot: folder(t)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", line, err, want)
		}
	}
}

// Threat C12: the shell does not execute event data in its variables or on its standard input.
func TestShellExecutesNothingOfAnEvent(t *testing.T) {
	out := writableFolder(t)
	var tags = make(map[string]string)
	var payload string
	for i, text := range []string{"$(touch OUT/x)", "`touch OUT/x`", "; touch OUT/x", "' ; touch OUT/x ; '",
		"\"; touch OUT/x; \"", "() { :; }; touch OUT/x", "| touch OUT/x", "-c touch OUT/x"} {
		text = strings.ReplaceAll(text, "OUT", out)
		tags[string(rune('a'+i))] = text
		payload += text + "\n"
	}
	line := "cat; echo $SERF_TAG_A $SERF_TAG_B $SERF_TAG_C $SERF_TAG_D $SERF_TAG_E; " +
		"printf '%s\\n' \"$SERF_TAG_F\" \"$SERF_TAG_G\" $SERF_TAG_H"
	got := runConfig(t, Config{Specs: []Spec{everyEvent(line)}, Settings: Settings{Writable: []string{out}}},
		Event{Kind: KindUser, Name: "x", Payload: []byte(payload), SelfTags: tags})
	if !got.Done() || !strings.HasPrefix(got.Stdout.String(), payload) ||
		!strings.Contains(got.Stdout.String(), tags["a"]+" "+tags["b"]) {
		t.Errorf("exit %d, %v, output %q, %s", got.ExitCode, got.Err, got.Stdout, got.Stderr)
	}
	isEmpty(t, out)
}

// Each run reads the current members, in both input formats.
func TestRunReadsTheCurrentMembers(t *testing.T) {
	skipIfShort(t)
	for _, form := range []Input{InputSerf, InputJSON} {
		now := "before"
		results := make(chan Result, 1)
		r := launch(t, Config{
			Specs: []Spec{everyEvent(`cat "$SECGOSSIP_MEMBERS"; echo x >> "$SECGOSSIP_MEMBERS"; ` +
				`rm -f "$SECGOSSIP_MEMBERS"; ls "$HOME"`)},
			Settings: Settings{Input: form},
			Members:  func() []byte { return []byte(now) },
			OnResult: func(r Result) { results <- r },
		})
		for _, now = range []string{"one", "one and two"} {
			deliver(r, Event{Kind: KindUser, Name: "x"})
			if got := receive(t, results); got.Stdout.String() != now {
				t.Errorf("%s: the run has read %q, %v, %s, want %q", form, got.Stdout, got.Err, got.Stderr, now)
			}
		}
	}
}

// Scripts for Serf poll the members until another host has set a tag.
func TestRunningHandlerSeesChangesOfTheMembers(t *testing.T) {
	skipIfShort(t)
	var hasStarted atomic.Bool
	members := func() []byte {
		if hasStarted.Swap(true) {
			return []byte("ready")
		}
		return []byte("waiting")
	}
	const line = `until grep ready "$SECGOSSIP_MEMBERS"; do sleep 0.1; done`
	got := runConfig(t, Config{Specs: []Spec{everyEvent(line)}, Members: members}, Event{Kind: KindUser, Name: "x"})
	if !got.Done() || got.Stdout.String() != "ready\n" {
		t.Errorf("got %q, %v, %s, want the later content of the file", got.Stdout, got.Err, got.Stderr)
	}
}

func TestHandlerWithAClientFindsItsHome(t *testing.T) {
	skipIfShort(t)
	own, secret := folder(t), folder(t)
	mkdir(t, filepath.Join(own, "client"), 0o755)
	write(t, filepath.Join(own, "client/token"), "token", 0o644)
	for _, readable := range [][]string{nil, {folder(t)}} {
		got := runConfig(t, Config{
			Specs:    []Spec{everyEvent(`cat "$SECGOSSIP_HOME/client/token"; echo " $SERF_RPC_ADDR"`)},
			Settings: Settings{Client: own, Readable: readable},
			Agent:    "127.0.0.1:7373",
		}, Event{Kind: KindUser, Name: "x"})
		if got.Stdout.String() != "token 127.0.0.1:7373\n" {
			t.Errorf("readable %q: got %q, %v, %s", readable, got.Stdout, got.Err, got.Stderr)
		}
	}
	for client, want := range map[string]string{
		secret + "/client": "the agent's private files", filepath.Dir(secret): "the agent's private files",
		own + "/client": "pki issue client", "/nowhere": "no such file",
	} {
		err := checkConfig(Config{
			Specs: []Spec{everyEvent("true")}, Settings: Settings{Client: client}, Private: []string{secret},
			ScratchRoot: folder(t),
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("client %s: %v, want %q", client, err, want)
		}
	}
}
