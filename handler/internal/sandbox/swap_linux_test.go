package sandbox

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// Threat L06: another file replaces the program between the check and the run. The checked file must run.
func TestCheckedProgramRunsEvenIfItsPathIsReplaced(t *testing.T) {
	dash := read(t, install(t, "/bin/dash"))
	for name, row := range map[string]struct{ good, evil string }{
		"script":     {"#!/bin/sh\necho good", "#!/bin/sh\necho evil"},
		"elf":        {dash, read(t, install(t, "/usr/bin/env"))},
		"elf script": {dash, "#!/bin/sh\necho evil"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := folder(t)
			path := write(t, filepath.Join(dir, "handler"), row.good, 0o755)
			evil := write(t, filepath.Join(dir, "evil"), row.evil, 0o777)
			c := newConfinement(t, Config{Program: path})
			p := openTestProgram(t, path)
			if err := os.Rename(evil, path); err != nil {
				t.Fatal(err)
			}
			r := c.attemptRun(t.Context(), p, newTestRun("x", "echo good"), nil)
			if got := r.Stdout.String(); got != "good\n" {
				t.Errorf("ran %q, want the checked file (%v, %s)", got, r.Err, r.Stderr)
			}
		})
	}
}

// The interpreter of a script is replaced between the check and the run.
func TestCheckedInterpreterRunsEvenIfItsPathIsReplaced(t *testing.T) {
	dir := folder(t)
	interpreter := write(t, filepath.Join(dir, "sh"), read(t, install(t, "/bin/dash")), 0o755)
	evil := write(t, filepath.Join(dir, "evil"), read(t, install(t, "/usr/bin/env")), 0o777)
	program := write(t, filepath.Join(dir, "handler"), "#!"+interpreter+"\necho good", 0o755)
	c := newConfinement(t, Config{Program: program})
	p := openTestProgram(t, program)
	if err := os.Rename(evil, interpreter); err != nil {
		t.Fatal(err)
	}
	r := c.attemptRun(t.Context(), p, newTestRun("x", ""), nil)
	if got := r.Stdout.String(); got != "good\n" {
		t.Errorf("ran %q, want the checked file (%v, %s)", got, r.Err, r.Stderr)
	}
}

// The test swaps a safe and an unsafe file as fast as possible. Each run must execute the safe file or refuse
// the unsafe file.
func TestExchangingTheProgramNeverRunsTheUncheckedOne(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := folder(t)
	path := write(t, filepath.Join(dir, "handler"), "#!/bin/sh\necho good", 0o755)
	evil := write(t, filepath.Join(dir, "evil"), "#!/bin/sh\necho evil", 0o777)
	c := newConfinement(t, Config{Program: path})
	ctx, cancel := context.WithCancel(t.Context())
	swapped := make(chan int)
	go func() {
		swaps := 0
		for ctx.Err() == nil {
			if unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, evil, unix.RENAME_EXCHANGE) == nil {
				swaps++
			}
		}
		swapped <- swaps
	}()
	good, refused := 0, 0
	for range 40 {
		r := c.Run(t.Context(), newTestRun("x", ""))
		switch {
		case r.Stdout.String() == "good\n":
			good++
		case !r.HasStarted && strings.Contains(r.Err.Error(), "can be written to by others"):
			refused++
		default:
			t.Errorf("run gave %q, started %v, err %v, %s", r.Stdout, r.HasStarted, r.Err, r.Stderr)
		}
	}
	cancel()
	if swaps := <-swapped; swaps == 0 {
		missing.Skipf(t, "this file system cannot exchange two files")
	}
	t.Logf("%d good, %d refused", good, refused)
}

func TestScriptFindsItsTrustedSiblingFiles(t *testing.T) {
	dir := folder(t)
	write(t, filepath.Join(dir, "lib.sh"), "echo library\n", 0o644)
	write(t, filepath.Join(dir, "loose.sh"), "echo loose\n", 0o666)
	program := write(t, filepath.Join(dir, "handler.sh"), `#!/bin/sh
. "$(dirname "$0")/lib.sh"
basename "$0"
[ -e "$(dirname "$0")/loose.sh" ] || echo "not loose.sh"
exec >&2; echo x >> "$0" || echo y >> "$(dirname "$0")/lib.sh"
`, 0o755)
	r := runOnce(t, Config{Program: program}, newTestRun("x", ""))
	if got, want := r.Stdout.String(), "library\nhandler.sh\nnot loose.sh\n"; got != want {
		t.Errorf("got %q, want %q (%v, %s)", got, want, r.Err, r.Stderr)
	}
	if got := read(t, filepath.Join(dir, "lib.sh")); got != "echo library\n" {
		t.Errorf("the handler changed its library to %q", got)
	}
}

func TestScriptTooLargeToCopyIsNotRun(t *testing.T) {
	program := script(t, "echo ran")
	if err := os.Truncate(program, maxScript+1); err != nil {
		t.Fatal(err)
	}
	c := newConfinement(t, Config{Program: program})
	r := c.Run(t.Context(), newTestRun("x", ""))
	if r.HasStarted || r.Err == nil || !strings.Contains(r.Err.Error(), "larger than") {
		t.Errorf("started %v, err %v, want a refusal", r.HasStarted, r.Err)
	}
	isEmpty(t, c.scratchRoot)
}
