package settings

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

func TestSettingsFileOfAHomeIsFoundByAnySpelling(t *testing.T) {
	for _, name := range []string{"config.yaml", "config.yml", "config.json", "Config.YAML"} {
		at := homedir.Home(folder(t))
		requireNoError(t, os.WriteFile(filepath.Join(string(at), name), []byte(`{"profile": "wan"}`), 0o600))
		f := NewFiles(at, nil)
		if s, err := f.Read(); err != nil || s.Text("profile") != "wan" || f.CheckMisnamedFiles() != nil {
			t.Errorf("%s: got %+v, %v, %v", name, s, err, f.CheckMisnamedFiles())
		}
		requireNoError(t, os.Remove(filepath.Join(string(at), name)))
		if _, err := f.Reread(); err == nil {
			t.Errorf("%s: the file is gone, and a reload accepted that", name)
		}
	}
}

func TestSettingsInFilesThatAreNotReadAreReported(t *testing.T) {
	at := homedir.Home(folder(t))
	requireNoError(t, os.Mkdir(at.ConfigDir(), 0o700))
	const text = "# remark\nlog-level: debug\n"
	requireNoError(t, os.WriteFile(at.Config(), []byte(text), 0o600))
	for name, want := range map[string]string{
		"config.d/a.yaml": "", "config.d/b.YML": "", "config.d/c.Json": "",
		"config.d/._a.yaml": "", "config.d/.hidden": "", "config.d/a.yaml~": "", "config.d/#a.yaml#": "", "config.d/a.yaml.bak": "",
		"config.d/a.yaml.dpkg-old": "", "config.d/a.yaml.rpmsave": "", "config.d/a.yaml.2026": "", "config.d/a.yaml.off": "", "config.d/a.yaml.swp": "",
		"config.d/d.conf": "rename it to d.yaml", "config.d/e.yaml.txt": "rename it to e.yaml", "config.d/f": "rename it to f.yaml", "config.d/g.yalm": "rename it to g.yaml",
		"config.json": "rename it to config.d/config.yaml", "other.yaml": "",
		"config.yaml.bak.20261223": "", "config.old.yaml": "", "config.2026.12.23.yaml": "", "config.d/a.yaml.old.1": "",
	} {
		path := filepath.Join(string(at), name)
		requireNoError(t, os.WriteFile(path, []byte(text), 0o600))
		err := NewFiles(at, nil).CheckMisnamedFiles()
		if (err == nil) != (want == "") || err != nil && !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
		if want != "" {
			if _, err := NewFiles(at, nil).Reread(); err == nil {
				t.Errorf("%s: a reload got no error", name)
			}
		}
		requireNoError(t, os.Remove(path))
	}
	requireNoError(t, os.WriteFile(filepath.Join(at.ConfigDir(), "README"), []byte("Settings of the web hosts.\n"), 0o600))
	if err := NewFiles(at, nil).CheckMisnamedFiles(); err != nil {
		t.Errorf("prose: got %v", err)
	}
}

func TestFolderWithEndlesslyManySettingsIsNotRead(t *testing.T) {
	at := homedir.Home(folder(t))
	requireNoError(t, os.Mkdir(at.ConfigDir(), 0o700))
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		requireNoError(t, os.WriteFile(filepath.Join(at.ConfigDir(), name+".yaml"), []byte("#"+strings.Repeat("x", maxFileSize-1)), 0o600))
	}
	if _, err := NewFiles(at, nil).Read(); err == nil || !strings.Contains(err.Error(), "add up to more than") {
		t.Errorf("got %v", err)
	}
}

func TestProblemsNameFileAndLine(t *testing.T) {
	at := homedir.Home(folder(t))
	requireNoError(t, os.Mkdir(at.ConfigDir(), 0o700))
	for name, text := range map[string]string{
		"config.yaml":     "retry-interval: 5x\nreconnect-timeout: 1x\njoin:\n- a\n- b/c\n",
		"config.d/a.json": "{\n\"retry-interval\": \"6x\",\n\"handlers\": [{\"run\": \"/x\",\n\"timeout\": \"7\"}],\n\"join\": [\"d/e\"]}",
	} {
		requireNoError(t, os.WriteFile(filepath.Join(string(at), name), []byte(text), 0o600))
	}
	s, err := NewFiles(at, nil).Read()
	requireNoError(t, err)
	_, err = s.Add("reconnect-timeout", "2x").Add("join", "f/g").Parse()
	if err == nil {
		t.Fatal("got no error")
	}
	for _, want := range []string{
		`config.d/a.json: line 2: retry-interval: "6x"`, `config.d/a.json: line 4: handlers: entry 1: timeout: "7"`,
		`config.yaml: line 5: join: "b/c"`, `config.d/a.json: line 5: join: "d/e"`, "\n" + `join: "f/g"`, "\n" + `reconnect-timeout: "2x"`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got\n%v\nwant it to hold %q", err, want)
		}
	}
}

func TestCopyOfTheSettingsIsListedAndNeverRead(t *testing.T) {
	at := homedir.Home(folder(t))
	copied := filepath.Join(string(at), "config.bak.yaml")
	requireNoError(t, os.WriteFile(copied, []byte("profile: lan\n"), 0o600))
	requireNoError(t, os.WriteFile(filepath.Join(string(at), "config.yml"), []byte("profile: wan\n"), 0o600))
	f := NewFiles(at, nil)
	if s, err := f.Reread(); err != nil || s.Text("profile") != "wan" {
		t.Errorf("got profile %q and error %v, want wan", s.Text("profile"), err)
	}
	if got := f.ListIgnoredCopies(); len(got) != 1 || got[0] != copied {
		t.Errorf("got copies %q, want %s", got, copied)
	}
}

func TestWatcherNamesFileAndLineOfAMistakeWithoutItsValue(t *testing.T) {
	at := homedir.Home(folder(t))
	w := NewFiles(at, nil).Watch(nil)
	for _, step := range []struct{ text, want string }{
		{"profile: wan\n", ""},
		{"profile: wan\nlog-level: secret\n", "line 2: log-level"},
		{"secret: 1\n", "line 1: unknown key"},
		{"tag:\n  a: b\nretry-max: secret\n", "line 3: retry-max"},
		{"", ""},
	} {
		requireNoError(t, os.WriteFile(at.Config(), []byte(step.text), 0o600))
		for range 2 { // the second result comes from the cache
			got := ""
			if err := w.Inspect().Mistakes; err != nil {
				got = strings.TrimPrefix(StripValueFromError(err.Error()), at.Config()+": ")
			}
			if got != step.want {
				t.Errorf("%q: got %q, want %q", step.text, got, step.want)
			}
		}
	}
}

func TestProblemsOfTheHostGetFileAndLine(t *testing.T) {
	at := homedir.Home(folder(t))
	const text = "bind: 192.0.2.1\nevent-handler:\n- /a\n- user:x=/b\nhandlers:\n- run: /c\n  writable: /w\n  user: twice\n- run: /d\n  user: twice\n"
	requireNoError(t, os.WriteFile(at.Config(), []byte(text), 0o600))
	values, err := NewFiles(at, nil).Read()
	requireNoError(t, err)
	s, err := values.Parse()
	requireNoError(t, err)
	for text, want := range map[string]string{
		"address is missing": "line 1: ", `handler "user:x=/b": missing`: "line 4: ", `handler "*=/c": missing`: "line 6: ",
		`writable path "/w" is missing`: "line 7: ", `user "twice" is missing`: "", "no key": "",
	} {
		cause := errors.New(text)
		if text == "address is missing" {
			cause = problem.InSetting("bind", cause)
		}
		err := s.AddFileAndLine(cause)
		if got := strings.TrimPrefix(err.Error(), at.Config()+": "); got != want+text || !errors.Is(err, cause) {
			t.Errorf("got %q, want %q and the same cause", got, want+text)
		}
	}
}

// Other hosts receive the stripped error. It ends at punctuation, so a new wording could reveal a value.
func TestNoSettingKeepsItsValueInAStrippedError(t *testing.T) {
	at := homedir.Home(folder(t))
	values := []string{"hunter2", "hunter2 !/=,", "[hunter2, hunter2]", "{a: hunter2}", "*hunter2"}
	for format, keys := range map[string][]key{
		"%s: %s\n": new(Settings).keys(),
		"handlers:\n- run: /bin/true\n  %s: %s\n": handlerKeys(new(handler.Spec), new([]string)),
		"actions:\n  a:\n    %s: %s\n":            new(actionEntry).keys(),
	} {
		errorCount := 0
		for _, k := range keys {
			for _, value := range values {
				text := fmt.Sprintf(format, k.name, value)
				requireNoError(t, os.WriteFile(at.Config(), []byte(text), 0o600))
				err := NewFiles(at, nil).Watch(nil).Inspect().Mistakes
				if err == nil {
					continue
				}
				errorCount++
				if got := StripValueFromError(err.Error()); strings.Contains(got, "hunter2") {
					t.Errorf("%q: got %q, want an error without the value", text, got)
				}
			}
		}
		if errorCount < len(keys) {
			t.Errorf("%q: got %d errors, want at least %d", format, errorCount, len(keys))
		}
	}
}
