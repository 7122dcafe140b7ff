package install

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestHostKeepsItsFormOrGetsThatOfItsManager(t *testing.T) {
	folder := t.TempDir()
	for _, name := range []string{
		"secgossip_0.10.0_linux_amd64.deb", "secgossip_0.10.0_linux_amd64.rpm", "secgossip_0.10.0_linux_amd64.tar.gz",
		"secgossip_0.10.0_linux_arm64.tar.gz", "secgossip_0.10.0-dev.2026_linux_arm64.deb", "secgossip_0.9.0_linux_arm64.rpm",
		"secgossip_1.0.0_linux_amd64.oci.tar", "secgossip-client_1.0.0_darwin_amd64.tar.gz", "SHA256SUMS",
	} {
		if err := os.WriteFile(filepath.Join(folder, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	packages, err := FindPackages(folder)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ system, processor, manager, form, want string }{
		{"Linux", "x86_64", "deb", "", "amd64.deb"},
		{"Linux", "x86_64", "rpm", "", "amd64.rpm"},
		{"Linux", "x86_64", "", "", "amd64.tar.gz"},
		{"Linux", "x86_64", "deb", "tar", "amd64.tar.gz"},
		{"Linux", "aarch64", "deb", "", "arm64.tar.gz"},
		{"Linux", "aarch64", "deb", "deb", ""},
		{"Linux", "riscv64", "deb", "", ""},
		{"Darwin", "x86_64", "", "", ""},
	} {
		file, err := packages.choose(facts{system: test.system, processor: test.processor, manager: test.manager, form: test.form})
		if _, got, _ := strings.Cut(file.path, "secgossip_0.10.0_linux_"); got != test.want || (err == nil) == (got == "") {
			t.Errorf("%v: got %q (%v), want %q", test, file.path, err, test.want)
		}
	}
}

func TestHostIsDoneOnlyWithTheNewProgramAndItsMembers(t *testing.T) {
	p := contents{programHash: "new"}
	before := facts{state: "active", members: map[string]string{"self": "alive", "peer": "alive", "off": "failed"}}
	for _, test := range []struct {
		name            string
		change          func(*facts)
		isFinal, isDone bool
	}{
		{"all is well", func(*facts) {}, true, true},
		{"a member has stopped", func(f *facts) { f.members["peer"], f.members["off"] = "away", "alive" }, true, true},
		{"no member is left", func(f *facts) { f.members["peer"] = "away" }, false, false},
		{"a member is unseen", func(f *facts) { f.members["peer"], f.members["off"] = "unseen", "alive" }, false, false},
		{"a member is unknown", func(f *facts) { f.members = map[string]string{"self": "alive", "off": "alive"} }, false, false},
		{"the agent has ended", func(f *facts) { f.runningHash = "" }, false, false},
		{"the old agent stops", func(f *facts) { f.runningHash, f.hasJob = "old", true }, false, false},
		{"the old agent stays", func(f *facts) { f.runningHash = "old" }, true, false},
		{"the old file stays", func(f *facts) { f.installedHash = "old" }, true, false},
	} {
		after := facts{
			version: "1.0.0", installedHash: "new", runningHash: "new",
			members: map[string]string{"self": "alive", "peer": "alive", "off": "unseen"},
		}
		test.change(&after)
		if isFinal, err := checkHost(p, before, after); isFinal != test.isFinal || (err == nil) != test.isDone {
			t.Errorf("%s: got final %t and %v, want final %t and done %t", test.name, isFinal, err, test.isFinal, test.isDone)
		}
	}
}

// packProgram returns a compressed tar archive with a program.
func packProgram(t testing.TB, program []byte) []byte {
	var data bytes.Buffer
	packed := gzip.NewWriter(&data)
	archive := tar.NewWriter(packed)
	for name, content := range map[string][]byte{"a/bin/secgossip-shim": {1}, "a/bin/secgossip": program} {
		if err := archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}); err != nil {
			t.Fatal(err)
		}
		archive.Write(content)
	}
	archive.Close()
	packed.Close()
	return data.Bytes()
}

func TestProgramOfAPackageIsFound(t *testing.T) {
	random := rand.NewChaCha8([32]byte{1})
	for size := 1000; size < 1<<18; size *= 3 {
		program := make([]byte, size)
		random.Read(program)
		archive, want := packProgram(t, program), fmt.Sprintf("%x", sha256.Sum256(program))
		for _, data := range [][]byte{archive, fmt.Appendf(nil, "!<arch>\n%-60s%s", "data.tar.gz", archive)} {
			if got, err := hashProgram(data); got != want || err != nil {
				t.Errorf("%d bytes: got %s (%v), want %s", size, got, err, want)
			}
			if _, err := hashProgram(data[:len(data)/2]); err == nil {
				t.Errorf("%d bytes: got no error for half of the file, want one", size)
			}
		}
	}
}

func FuzzHashProgram(f *testing.F) {
	f.Add(packProgram(f, []byte("program")))
	f.Add([]byte("!<arch>\ndata.tar.gz"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if hash, err := hashProgram(data); err == nil && len(hash) != 2*sha256.Size {
			t.Errorf("got %q, want a hash or an error", hash)
		}
	})
}

// endlessShell prints one line again and again.
type endlessShell struct {
	replayShell
	line string
}

func (s *endlessShell) ReadLine() (string, error) { return s.line, nil }

func TestHostCannotKeepAStepGoing(t *testing.T) {
	for line, want := range map[string]string{
		"fact form deb": "more than 10000 lines",
		"fact members " + strings.Repeat("a", maxFactsSize/2): "exceeds 16 MiB",
		"fact members " + strings.Repeat(",", maxFactItems/2): "exceeds 16 MiB or 524288 items",
	} {
		if _, err := (Host{Shell: &endlessShell{line: line}}).describe(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.20s: got %v, want %q", line, err, want)
		}
	}
}

func TestNotesOfAHostAreLimited(t *testing.T) {
	var notes []string
	host := Host{Shell: &endlessShell{line: "fact note a"}, ShowNote: func(text string) { notes = append(notes, text) }}
	_, err := host.Install(t.Context(), Packages{}, 0)
	if len(notes) != maxNotes+1 || !strings.Contains(notes[maxNotes], "truncated") {
		t.Errorf("got %d notes (%v), want %d and a mark", len(notes), err, maxNotes)
	}
}

func TestEachLineOfAFailedStepHasTheLabel(t *testing.T) {
	lines := append(slices.Repeat([]string{"secgossip: hint"}, shownLines+2), "fact failed")
	_, err := Host{Shell: &replayShell{lines: lines}}.describe()
	want := "cannot inspect the host:\n[truncated: 2 earlier lines]" +
		strings.Repeat("\nweb | secgossip: hint", shownLines)
	if fmt.Sprint(err) != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
