package handler

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/shell"
)

// Handlers that are command lines run by sandbox.Shell, confined like every program.
//
// Threat C12: it reads the operator's own text from the settings and nothing else. What the
// network says of an event is on standard input and in variables, whose values a shell does
// not execute.

// detectShell finds out whether an operator has written a path or, as for Serf, a command line.
// A path is what exists, and a single word that names no program on the handlers' path: such a
// file does not exist yet, or its name is mistyped.
func (s Spec) detectShell() Spec {
	info, err := os.Stat(s.Program)
	isFile := err == nil && !info.IsDir()
	isCommand := strings.ContainsAny(s.Program, shellMetacharacters) || isOnPath(s.Program)
	s.Shell = s.Shell || !isFile && isCommand
	return s
}

func isOnPath(word string) bool {
	return !strings.ContainsRune(word, '/') && slices.ContainsFunc(filepath.SplitList(sandbox.Path), func(folder string) bool {
		info, err := os.Stat(filepath.Join(folder, word))
		return err == nil && info.Mode().IsRegular()
	})
}

// shellMetacharacters mean something to a shell outside of quotes, so that no path in a command line
// has them.
const shellMetacharacters = " \t\n\"'\\`$&|;<>()*?[]{}#~!"

// checkCommand checks the programs that a command line runs by their paths, as a handler's program is
// checked. What else there is in the line is for the shell to find.
func (s Spec) checkCommand() error {
	if !s.Shell {
		return nil
	}
	programs, err := programsOf(s.Program)
	for _, p := range programs {
		err = errors.Join(err, p.check())
	}
	if err != nil {
		return fmt.Errorf("handler %q: %w", s.title(), err)
	}
	return nil
}

// check reports why a program of a command line must not run. One that is missing may be made by the commands
// before it.
func (p program) check() error {
	switch {
	case p.isFirst && !filepath.IsAbs(p.path):
		return fmt.Errorf("%q: it begins with a relative path, and runs in an empty folder of its own; fix: write an absolute path", p.path)
	case !filepath.IsAbs(p.path):
		return nil
	case !p.isDirect:
		return checkNotWorldWritable(p.path)
	}
	err := sandbox.Check(p.path, os.Geteuid())
	if _, unsafe := errors.AsType[*UnsafeError](err); !unsafe && !p.isFirst {
		return nil
	}
	return err
}

// checkNotWorldWritable refuses a file that every user of the host can change or exchange. That is the rule for
// scripts that an interpreter runs: they may belong to the users who write them.
func checkNotWorldWritable(path string) error {
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil // there is nothing to run
	}
	for part := real; ; part = filepath.Dir(part) {
		info, err := os.Stat(part)
		if err == nil && info.Mode()&0o002 != 0 && info.Mode()&os.ModeSticky == 0 {
			return &UnsafeError{Part: part, Problem: fmt.Sprintf("can be written to by everybody (mode %04o)", info.Mode().Perm()), Fix: "chmod o-w " + shell.Quote(part)}
		}
		if part == filepath.Dir(part) {
			return nil
		}
	}
}

// isFile reports whether a path is that of a file, which may have to be executable.
func isFile(path string, executable bool) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && (!executable || info.Mode()&0o111 != 0)
}
