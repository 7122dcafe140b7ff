package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// exitCode is an exit code of secgossip.
type exitCode int

const (
	exitSuccess exitCode = 0
	exitFailure exitCode = 1
	exitRefused exitCode = 4
)

// result holds the exit code and the output of a command.
type result struct {
	code           exitCode
	stdout, stderr string
}

// These patterns select lines of the standard error. The other lines are progress and hints.
var (
	handlerLinePattern = regexp.MustCompile(`(?m)^\S+ \| [^\r\n]*`)
	errorLinePattern   = regexp.MustCompile(`(?m)^secgossip: error: .*`)
)

// handlerLines returns the output that --output prints, as lines of the form "HOST | TEXT".
func (r result) handlerLines() []string { return handlerLinePattern.FindAllString(r.stdout, -1) }

// visibleLines returns the lines that the demo shows, in the order in which the program prints them.
func (r result) visibleLines() []string {
	lines := handlerLinePattern.FindAllString(r.stderr, -1) // without --output, a failed run prints there
	for line := range strings.Lines(r.stdout) {
		lines = append(lines, strings.TrimRight(line, " \r\n"))
	}
	return append(lines, errorLinePattern.FindAllString(r.stderr, -1)...)
}

// showCommand prints a command, runs it and prints its output. It returns an error for an unexpected exit code.
func (c *cluster) showCommand(ctx context.Context, n *narrator, home, command string, want exitCode) (result, error) {
	n.printLine("$ secgossip %s", command)
	got, err := c.runCommand(ctx, home, command)
	if err != nil {
		return result{}, err
	}
	for _, line := range got.visibleLines() {
		n.printLine("%s", line)
	}
	if got.code != want {
		return result{}, fmt.Errorf("%s: got exit code %d and %q, expected %d", command, got.code, got.stderr, want)
	}
	return got, nil
}

// runCommand runs a command against the keeper's agent, as the client in home.
func (c *cluster) runCommand(ctx context.Context, home, command string) (result, error) {
	reader, writer, err := openStdout()
	if err != nil {
		return result{}, err
	}
	defer reader.Close()
	stdout := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(reader) // a terminal reports the end of its output as an error
		stdout <- text
	}()

	var stderr strings.Builder
	args := append([]string{"--home", c.PathOf(home), "--rpc-addr", c.nodes[0].RPC}, strings.Fields(command)...)
	_, err = c.Run(ctx, lab.Command{Args: args, Stdout: writer, Stderr: &stderr})
	writer.Close()
	got := result{stdout: string(<-stdout), stderr: stderr.String()}
	if failure, ok := errors.AsType[*lab.CommandError](err); ok {
		got.code = exitCode(failure.Code)
		return got, nil
	}
	return got, err
}

// openStdout opens a pseudo-terminal, because the program prints other words into a pipe. If the machine has no
// pseudo-terminals, it opens a pipe.
func openStdout() (reader, writer *os.File, err error) {
	reader, writer, err = openTerminal()
	if err != nil {
		return os.Pipe()
	}
	return reader, writer, nil
}
