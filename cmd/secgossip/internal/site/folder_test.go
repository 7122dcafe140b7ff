package site

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const script = "#!/bin/sh\ncat\n"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeFiles writes pairs of a name and a content below root, as an administrator would.
func writeFiles(t *testing.T, root string, pairs ...string) {
	t.Helper()
	for _, f := range filesOf(pairs...) {
		path := filepath.Join(root, f.Name)
		must(t, os.MkdirAll(filepath.Dir(path), folderMode))
		must(t, os.WriteFile(path, f.Content, f.chooseMode()))
		must(t, os.Chmod(path, f.chooseMode()))
	}
}

func filesOf(pairs ...string) (files []File) {
	for pair := range slices.Chunk(pairs, 2) {
		files = append(files, File{pair[0], []byte(pair[1])})
	}
	return files
}

func TestFolderFollowsLinksAndNamesEachSkippedFile(t *testing.T) {
	root := t.TempDir()
	writeFiles(t, root, "handlers/greet", script, "handlers/greet~", "", "handlers/.greet.swp", "", "handlers/lib/a", "",
		"config.d/a.yaml", "tag: {a: b}\r\n", "config.d/a.yaml.bak", "", "config.yaml", "", ".git/HEAD", "",
		"handlers/.gitkeep", "", "config.d/.DS_Store", "", "handlers/README.md", "", "README.md", "")
	if err := os.Symlink("greet", filepath.Join(root, "handlers/hello")); err != nil {
		t.Skip(err) // Windows needs a privilege
	}
	files, notes, err := ReadFolder(root)
	must(t, err)
	want := filesOf("config.d/a.yaml", "tag: {a: b}\r\n", "handlers/greet", script, "handlers/hello", script)
	if !reflect.DeepEqual(files, want) {
		t.Errorf("got %q, want %q", files, want)
	}
	skipped := []string{"a.yaml.bak", "config.yaml", ".greet.swp", "greet~", "handlers/lib"}
	if !slices.EqualFunc(notes, skipped, strings.Contains) {
		t.Errorf("got the notes %q, want a note for each of %q", notes, skipped)
	}
	must(t, os.Remove(filepath.Join(root, "handlers/greet")))
	if _, _, err := ReadFolder(root); err == nil || !strings.Contains(err.Error(), "link to a missing file") {
		t.Errorf("got %v, want a refusal of the broken link", err)
	}
}

func TestFolderIsRefusedWithTheCause(t *testing.T) {
	for _, c := range []struct{ name, content, want string }{
		{"greet", script, "specify the folder that contains"},
		{"handlers/greet", "#!/bin/sh\r\ncat\r\n", "Windows line endings, starting at line 1"},
		{"handlers/greet", "cat\ncat\r\n", "Windows line endings, starting at line 2"},
		{"handlers/lib.sh", "a=1\r\n", "Windows line endings"},
		{"handlers/greet", "", "is empty"},
		{"handlers/large", strings.Repeat("a", maxTotalSize+1), "limit of 16 MiB"},
		{"config.d/00-setup.yaml", "", "secgossip writes"},
		{"config.d/serf.yaml", "", "secgossip writes"},
		{"signers/ops", "-----BEGIN OPENSSH PRIVATE KEY-----\n", "private key"},
	} {
		root := t.TempDir()
		writeFiles(t, root, c.name, c.content)
		if _, _, err := ReadFolder(root); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestOnlyProgramsBecomeExecutable(t *testing.T) {
	for want, files := range map[fs.FileMode][]File{
		0o755: filesOf("handlers/greet", "cat", "handlers/DEPLOY", script, "handlers/a.bin", "\x7fELF\x00\r\n"),
		0o644: filesOf("handlers/README", "Read me\r\n", "handlers/lib.sh", "a=1", "signers/ops", "#! keys"),
	} {
		must(t, checkFiles(files))
		for _, f := range files {
			if got := f.chooseMode(); got != want {
				t.Errorf("%s: got %v, want %v", f.Name, got, want)
			}
		}
	}
}

func checkAcceptedName(t *testing.T, name string) {
	if checkFiles(filesOf(name, script)) != nil {
		return
	}
	if path := filepath.Clean(name); filepath.ToSlash(path) != name || !slices.Contains(folders, filepath.Dir(path)) {
		t.Errorf("accepted %q, want only names directly in %q", name, folders)
	}
}

func TestAcceptedNamesStayInTheThreeFolders(t *testing.T) {
	parts := []string{"handlers/", "config.d/", "signers", "node/", "/", "..", ".", `\`, "a", "\x00"}
	random := rand.New(rand.NewPCG(1, 1))
	for range 20000 {
		var name strings.Builder
		for range random.IntN(6) {
			name.WriteString(parts[random.IntN(len(parts))])
		}
		checkAcceptedName(t, name.String())
	}
}

func FuzzFileName(f *testing.F) {
	f.Add("handlers/../node/a")
	f.Fuzz(checkAcceptedName)
}

func TestFileNameMayLookLikeACommandOfACISystem(t *testing.T) {
	root := t.TempDir()
	writeFiles(t, root, "handlers/::notes ##[1]", script)
	if _, _, err := ReadFolder(root); err != nil {
		t.Error(err)
	}
}

func TestLaptopRefusesLikelyMistakesInJobs(t *testing.T) {
	const action = "actions:\n  a:\n    on: user:a\n    user: root\n    run: |\n      "
	for text, expected := range map[string]string{
		action + "dump | gzip\n":                                      "line 2: actions: \"a\": the shell ignores",
		action + "set -o pipefail\n      dump | gzip\n":               "",
		action + "cd /srv; make\n":                                    "",
		action + "cd /srv && make\n":                                  "",
		action + "cd /srv && make\n      make install\n":              "left of `&&`",
		action + "if cd /srv; then make; fi\n      make install\n":    "",
		"actions: {a: cd /srv && make; make install}":                 "left of `&&`",
		action + "make\n    max-hosts:\n":                             "max-hosts: the value is missing",
		"handlers: [{on: query:a, run: cat}, {on: query:a, run: id}]": "both answer the query",
		"event-handler: [cat, query:a=cat, query:a=id]":               "",
		action + "cd /srv; make\n      make install\n":                "",
		"actions: {a: dump | gzip}":                                   "give the action a `user`",
		"handlers: [{name: a, run: cat}]":                             "without `on`",
		"handlers: [{name: a, on: '*', run: a | b; c}]":               "",
		"handlers: [{name: a}, {run: cat}]":                           "without `on`",
	} {
		root := t.TempDir()
		writeFiles(t, root, "config.d/a.yaml", text)
		if _, _, err := ReadFolder(root); (err == nil) != (expected == "") || !strings.Contains(fmt.Sprint(err), expected) {
			t.Errorf("%q: got %v, expected %q", text, err, expected)
		}
	}
}
