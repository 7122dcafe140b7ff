package handler

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
)

// moveProgramHint is the fix for an action whose program another user could replace.
const moveProgramHint = "move the program to a folder that only root can change, such as /usr/local/sbin, " +
	"and name that path in the action"

// checkActions checks the programs of a handler's actions. These programs run with the agent's privileges, so
// no handler may have write access to them.
func (c Config) checkActions(s Spec) error {
	// A writable path usually has another owner too, which would repeat the same fix.
	if err := c.checkActionsNotWritable(s); err != nil {
		return err
	}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(s.Settings.Actions)) {
		if err := checkActionPrograms(s.Settings.Actions[name]); err != nil {
			problems = append(problems, fmt.Errorf("action %q: %w", name, err))
		}
	}
	return errors.Join(problems...)
}

// checkActionsNotWritable returns an error if the path of an action's program enters a writable path of any handler.
func (c Config) checkActionsNotWritable(s Spec) error {
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(s.Settings.Actions)) {
		line := s.Settings.Actions[name]
		for _, program := range slices.Concat(findProgramsAsWritten(line), findAbsoluteExecutables(line)) {
			for _, other := range c.Specs {
				i := slices.IndexFunc(other.Settings.Writable, func(path string) bool {
					return sandbox.IsReachedThrough(program, sandbox.Resolve(path))
				})
				if i >= 0 {
					err := fmt.Errorf(
						"action %q: its program %q lies in the writable path %q: a handler could rewrite it",
						name, program, other.Settings.Writable[i])
					problems = append(problems, problem.WithFix(err, moveProgramHint))
				}
			}
		}
	}
	return joinDistinct(problems...)
}

// checkActionPrograms applies the checks for a handler's program to each program that a command line names by path.
// The operator must protect all other programs that the line runs.
func checkActionPrograms(line string) error {
	programs, err := parseActionPrograms(line)
	if err != nil {
		return err
	}
	for _, p := range programs {
		if p.isFirst && !filepath.IsAbs(p.path) {
			return problem.WithFix(fmt.Errorf("%q is a relative path", p.path), "write an absolute path")
		}
		if _, err := os.Stat(p.path); p.isFirst && errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, program := range findProgramsAsWritten(line) {
		// A missing program is no error, because an earlier command may create it.
		err := sandbox.Check(program, os.Geteuid())
		if _, isUnsafe := errors.AsType[*UnsafeError](err); isUnsafe {
			return adviseMove(program, err)
		}
	}
	for _, program := range findAbsoluteExecutables(line) {
		if err := sandbox.Check(program, os.Geteuid()); err != nil {
			return adviseMove(program, err)
		}
	}
	return nil
}

// adviseMove replaces the fix of an *UnsafeError, whose chown or chmod could lock a handler out of its files. It keeps
// the chmod for a file of the agent's user, and returns other errors unchanged.
func adviseMove(program string, err error) error {
	unsafe, ok := errors.AsType[*UnsafeError](err)
	if !ok {
		return err
	}
	if info, statErr := os.Lstat(unsafe.Part); statErr == nil && info.Mode().IsRegular() {
		if owner, _, _ := disk.Owner(info); owner == os.Geteuid() {
			return err
		}
	}
	return problem.WithFix(fmt.Errorf("its program %q depends on %q, which %s%.0w",
		program, unsafe.Part, unsafe.Problem, err), moveProgramHint)
}

// findProgramsAsWritten returns the absolute paths that a command line executes, with their symlinks. They need not
// exist.
//
// Threat L14: the shell follows these paths after the check, so each of their links and folders must be safe.
func findProgramsAsWritten(line string) (paths []string) {
	programs, _ := parseActionPrograms(line) // checkActionPrograms reports the error
	for _, p := range programs {
		if filepath.IsAbs(p.path) && !p.mayBeData {
			paths = append(paths, p.path)
		}
	}
	return paths
}

// findAbsoluteExecutables returns the executable files that a command line names by absolute path, with symlinks
// resolved.
func findAbsoluteExecutables(line string) (programs []string) {
	words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(shellMetacharacters, r) })
	known, _ := parseActionPrograms(line) // checkActionPrograms reports the error
	for _, p := range known {
		words = append(words, p.path)
	}
	for _, word := range words {
		path, err := filepath.EvalSymlinks(word)
		if filepath.IsAbs(word) && err == nil && isFile(path, true) && !slices.Contains(programs, path) {
			programs = append(programs, path)
		}
	}
	return programs
}
