package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
)

// Command describes a secgossip command that exits by itself.
type Command struct {
	Args  []string
	Stdin string
	// Prefix is an optional wrapper command, such as [Namespace.Prefix].
	Prefix []string
	// Stdout receives the standard output instead of the caller of Run, unless it is nil.
	Stdout io.Writer
	// Stderr receives a copy of the standard error, unless it is nil.
	Stderr io.Writer
}

// CommandError is the error of a command whose exit code is not 0.
type CommandError struct {
	Args   []string
	Code   int    // exit code; -1 if the command was killed
	Stderr string // without surrounding white space
}

func (e *CommandError) Error() string {
	return fmt.Sprintf("secgossip %s: exit code %d: %s", strings.Join(e.Args, " "), e.Code, e.Stderr)
}

// Run runs a command and returns its standard output. If the exit code is not 0, the error is a *[CommandError].
func (l *Lab) Run(ctx context.Context, what Command) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	argv := slices.Concat(what.Prefix, []string{l.Bin}, what.Args)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(what.Stdin), &stdout, &stderr
	if what.Stdout != nil {
		cmd.Stdout = what.Stdout
	}
	if what.Stderr != nil {
		cmd.Stderr = io.MultiWriter(&stderr, what.Stderr)
	}
	cmd.SysProcAttr = processGroupAttr()
	err := cmd.Run()
	if _, ended := errors.AsType[*exec.ExitError](err); ended {
		return stdout.String(), &CommandError{what.Args, cmd.ProcessState.ExitCode(), strings.TrimSpace(stderr.String())}
	}
	return stdout.String(), err
}

// Ask runs a command against a node's agent, as the client in the given home, and returns its standard
// output.
func (l *Lab) Ask(ctx context.Context, home string, at *Node, args ...string) (string, error) {
	args = append([]string{"--home", l.PathOf(home), "--rpc-addr", at.RPC}, args...)
	return l.Run(ctx, Command{Args: args, Prefix: at.Prefix})
}

// AskJSON is like Ask, but adds --json and decodes the output.
func (l *Lab) AskJSON(ctx context.Context, into any, home string, at *Node, args ...string) error {
	out, err := l.Ask(ctx, home, at, append(args, "--json")...)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}
