//lint:file-ignore ST1005 Scripts and clients know these texts from Serf.

package command

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"github.com/secgossip/secgossip/internal/parse/sanitize"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/serf"
)

// call holds the state of one invocation of a command.
type call struct {
	Host
	command
	flags *flag.FlagSet
	args  []string // all arguments; after parseFlags, only those after the flags

	rpcAddr     string
	wantVersion bool
}

func newCall(host Host, cmd command, args []string) *call {
	c := &call{Host: host, command: cmd, flags: flag.NewFlagSet(cmd.name, flag.ContinueOnError), args: args}
	c.flags.SetOutput(host.Stderr)
	c.flags.Usage = func() {} // the exit method prints the help
	c.flags.BoolVar(&c.wantVersion, "v", false, "")
	c.flags.BoolVar(&c.wantVersion, "version", false, "")
	if cmd.name != "agent" {
		c.flags.StringVar(&c.rpcAddr, "rpc-addr", os.Getenv("SERF_RPC_ADDR"), "address of the agent's RPC")
		c.flags.String("rpc-auth", "", "not needed: client/ in the home identifies the caller")
	}
	return c
}

// repeatedFlag defines a string flag that may be repeated, and returns its values.
func (c *call) repeatedFlag(name, usage string) *[]string {
	all := new([]string)
	c.flags.Func(name, usage, func(text string) error {
		*all = append(*all, text)
		return nil
	})
	return all
}

var (
	errFlags    = errors.New("wrong flags") // package flag has already printed the details
	errVersion  = errors.New("the version is wanted")
	errReported = errors.New("error already reported")
)

// usageError is the error for missing or surplus arguments. The help is printed after it.
type usageError string

func (e usageError) Error() string { return string(e) }

// parseFlags parses the flags. Parsing stops at the first argument that is not a flag.
func (c *call) parseFlags() error {
	err := c.flags.Parse(c.args)
	c.args = c.flags.Args()
	switch {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return errFlags
	case c.wantVersion:
		return errVersion
	}
	return nil
}

func (c *call) printSerfLine(format string, args ...any) { fmt.Fprintf(c.Stdout, format+"\n", args...) }

// reportAndExitCode prints the error or the help for err, as Serf would, and returns the exit code.
func (c *call) reportAndExitCode(err error) int {
	var wrong usageError
	switch {
	case err == nil:
		return exitDone
	case errors.Is(err, errVersion):
		return c.reportAndExitCode(printVersion(c))
	case errors.Is(err, flag.ErrHelp):
		c.printHelp(c.Stderr)
		return exitDone
	case errors.Is(err, errFlags):
		c.printHelp(c.Stdout)
	case errors.As(err, &wrong):
		if wrong != "" {
			c.printSerfLine("%s\n", wrong)
		}
		c.printHelp(c.Stdout)
	case !errors.Is(err, errReported):
		c.printSerfLine("%s", sanitize.HideSecrets(err.Error()))
		if hint := c.Hint(err); hint != "" {
			fmt.Fprintf(c.Stderr, "secgossip: hint: %s\n", sanitize.HideSecrets(hint))
		}
	}
	return exitFailed
}

func (c *call) printHelp(w io.Writer) {
	fmt.Fprintf(w, "Usage: %s\n\n  %s.\n\nOptions:\n\n", strings.TrimSpace("serf "+c.name+" "+c.arguments), c.summary)
	c.flags.VisitAll(func(f *flag.Flag) {
		if f.Usage != "" {
			fmt.Fprintf(w, "  -%-24s %s\n", f.Name, f.Usage)
		}
	})
}

// prefixedError is an error with the prefix that Serf prints for the failed operation.
type prefixedError struct {
	prefix string
	err    error
}

func (e prefixedError) Unwrap() error { return e.err }

func (e prefixedError) Error() string {
	// Serf connects before its first request, but secgossip connects during the request. Report a dial error
	// with Serf's connection message.
	if dial, ok := errors.AsType[*net.OpError](e.err); ok && dial.Op == "dial" {
		return "Error connecting to Serf agent: " + dial.Error()
	}
	return e.prefix + ": " + rpc.ErrorText(e.err)
}

func withPrefix(label string, err error) error {
	if err == nil {
		return nil
	}
	return prefixedError{label, err}
}

func (c *call) connectAsSerf() (serf.Agent, error) {
	agent, err := c.Connect(c.rpcAddr)
	return agent, withPrefix("Error connecting to Serf agent", err)
}

// parseFlagsAndConnect parses the flags and connects to the agent, for commands that need no checks in between.
func (c *call) parseFlagsAndConnect() (serf.Agent, error) {
	if err := c.parseFlags(); err != nil {
		return serf.Agent{}, err
	}
	return c.connectAsSerf()
}

// printResultAs prints a result in one of Serf's formats, text or json.
func (c *call) printResultAs(format string, result any, text func() string) error {
	switch format {
	case "text":
		c.printSerfLine("%s", strings.TrimSpace(text()))
		return nil
	case "json":
		encoded, err := json.MarshalIndent(result, "", "  ")
		c.printSerfLine("%s", sanitize.EscapeJSON(encoded))
		return err
	}
	return fmt.Errorf("Encoding error: Invalid output format \"%s\"", format)
}

// formatColumns aligns rows in the same way as Serf.
func formatColumns(rows [][]string) string {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], len([]rune(cell)))
		}
	}
	var lines []string
	for _, row := range rows {
		line := ""
		for i, cell := range row[:len(row)-1] {
			line += fmt.Sprintf("%-*s  ", widths[i], cell)
		}
		lines = append(lines, line+row[len(row)-1])
	}
	return strings.Join(lines, "\n")
}

// parsePairs parses NAME=VALUE arguments.
func parsePairs(texts []string) (map[string]string, error) {
	all := make(map[string]string)
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("Error: Invalid tag: '%s'", text)
		}
		all[name] = value
	}
	return all, nil
}
