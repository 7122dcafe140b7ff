// Package defences is a mutation test for the defences in docs/internals/threats.md. `make defences` removes one
// defence at a time from a copy of the source, and verifies that a test then fails. The source tree is never changed.
package defences

import (
	"cmp"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var ids = flag.String("ids", "", "remove the defences with these threat ids, separated by commas or spaces, or all")

// moduleDir is the top folder of the source tree.
const moduleDir = "../../.."

func TestEachRemovalFailsItsTest(t *testing.T) {
	chosen := chooseRemovals(t)
	programDir := t.TempDir()
	originals := make(map[string]string) // test programs without a removal, by package folder
	for _, r := range chosen {
		dir := r.packageDir()
		if originals[dir] == "" {
			originals[dir] = compileTests(t, dir, filepath.Join(programDir, strconv.Itoa(len(originals))+".test"))
		}
		t.Run(r.id, func(t *testing.T) {
			t.Parallel()
			switch verdict, output := runTest(originals[dir], dir, r.test); verdict {
			case "PASS":
			case "SKIP":
				t.Skipf("%s cannot run on this machine:\n%s", r.test, output)
			default:
				t.Fatalf("with the defence, %s ends with %q, want PASS:\n%s", r.test, verdict, output)
			}

			mutant := compileTests(t, dir, filepath.Join(t.TempDir(), "mutant.test"), "-overlay", writeOverlay(t, r))
			verdict, output := runTest(mutant, dir, r.test)
			if verdict != "FAIL" {
				t.Fatalf("if %s, %s ends with %q, want FAIL by an assertion:\n%s", r.effect, r.test, verdict, output)
			}
			t.Logf("if %s, %s fails:\n%.200s", r.effect, r.test, testMessage.FindString(output))
		})
	}
}

// chooseRemovals returns the removals that the flag -ids names. Without the flag it skips the test.
func chooseRemovals(t *testing.T) (chosen []removal) {
	switch *ids {
	case "":
		t.Skip("compiles a package for each threat; run: make defences")
	case "all":
		return removals
	}
	for id := range strings.FieldsSeq(strings.ReplaceAll(*ids, ",", " ")) {
		ofID := slices.DeleteFunc(slices.Clone(removals), func(r removal) bool { return r.id != id })
		if len(ofID) == 0 {
			t.Fatalf("-ids names %q, want an id from docs/internals/threats.md", id)
		}
		chosen = append(chosen, ofID...)
	}
	return chosen
}

// packageDir returns the folder of the test, relative to moduleDir.
func (r removal) packageDir() string { return cmp.Or(r.testDir, path.Dir(r.file)) }

// changedSource returns the text of the removal's file without the defence.
func changedSource(t *testing.T, r removal) string {
	t.Helper()
	source, err := replaceCode(readFile(t, r.file), r.old, r.new)
	if err != nil {
		t.Fatalf("%s: %v: adapt the removal to the code", r.file, err)
	}
	return source
}

// writeOverlay writes a copy of the removal's file without the defence. It returns a file for `go test -overlay`
// that replaces the original with the copy.
func writeOverlay(t *testing.T, r removal) string {
	t.Helper()
	dir := t.TempDir()
	changed, overlay := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{r.file: changed}})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{changed: changedSource(t, r), overlay: string(text)} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return overlay
}

// compileTests writes the test program of the package in dir to the path program, and returns that path. It omits
// optimization and debug information, because the compilation takes longer than the test.
func compileTests(t *testing.T, dir, program string, flags ...string) string {
	t.Helper()
	args := []string{"test", "-c", "-o", program, "-vet=off", "-gcflags=-N -l -dwarf=false", "-ldflags=-s -w"}
	command := exec.CommandContext(t.Context(), "go", slices.Concat(args, flags, []string{"./" + dir})...)
	command.Dir = moduleDir
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v, want a test program:\n%s", command, err, output)
	}
	return program
}

// testMessage matches a line that a test has printed.
var testMessage = regexp.MustCompile(`\w+_test\.go:\d+: .*`)

// runTest runs one test of a test program in dir. The verdict is PASS, FAIL or SKIP. It is empty if the test does not
// exist, panics or times out, because a crash does not show that the test checks the defence.
func runTest(program, dir, test string) (verdict, output string) {
	command := exec.Command(program, "-test.v", "-test.timeout=5m", "-test.run=^"+test+"$")
	command.Dir = filepath.Join(moduleDir, dir)
	raw, err := command.CombinedOutput()
	output = string(raw)
	match := regexp.MustCompile(`(?m)^ *--- (PASS|FAIL|SKIP): ` + test + ` `).FindStringSubmatch(output)
	if match == nil || strings.Contains(output, "\npanic: ") || (err != nil) != (match[1] == "FAIL") {
		return "", output
	}
	return match[1], output
}

// readFile returns the text of a file whose name is relative to moduleDir.
func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(moduleDir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
