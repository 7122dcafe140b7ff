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

	"github.com/secgossip/secgossip/internal/serf"
)

// call is one call of a command.
type call struct {
	Host
	command
	flags *flag.FlagSet
	args  []string // as they were given; after parseFlags, those that are no flags

	rpcAddr     string
	wantVersion bool
}

func newCall(host Host, what command, args []string) *call {
	c := &call{Host: host, command: what, flags: flag.NewFlagSet(what.name, flag.ContinueOnError), args: args}
	c.flags.SetOutput(host.Stderr)
	c.flags.Usage = func() {} // see exit
	c.flags.BoolVar(&c.wantVersion, "v", false, "")
	c.flags.BoolVar(&c.wantVersion, "version", false, "")
	if what.name != "agent" {
		c.flags.StringVar(&c.rpcAddr, "rpc-addr", os.Getenv("SERF_RPC_ADDR"), "address of the agent's RPC")
		c.flags.String("rpc-auth", "", "not needed: client/ in the home says who calls")
	}
	return c
}

// repeatedFlag is a flag that may be repeated.
func (c *call) repeatedFlag(name, about string) *[]string {
	all := new([]string)
	c.flags.Func(name, about, func(text string) error {
		*all = append(*all, text)
		return nil
	})
	return all
}

var (
	errFlags    = errors.New("wrong flags") // package flag has said which
	errVersion  = errors.New("the version is wanted")
	errReported = errors.New("said already")
)

// usageError is a command line that lacks something, or has too much.
type usageError string

func (m usageError) Error() string { return string(m) }

// parseFlags reads the flags, which end at the first argument.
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

// exit says what came of a call, and returns its exit code.
func (c *call) exit(err error) int {
	var wrong usageError
	switch {
	case err == nil:
		return exitDone
	case errors.Is(err, errVersion):
		return c.exit(printVersion(c))
	case errors.Is(err, flag.ErrHelp):
		c.help(c.Stderr)
		return exitDone
	case errors.Is(err, errFlags):
		c.help(c.Stdout)
	case errors.As(err, &wrong):
		if wrong != "" {
			c.printSerfLine("%s\n", wrong)
		}
		c.help(c.Stdout)
	case !errors.Is(err, errReported):
		c.printSerfLine("%s", err)
		if hint := c.Hint(err); hint != "" {
			fmt.Fprintf(c.Stderr, "secgossip: hint: %s\n", hint)
		}
	}
	return exitFailed
}

func (c *call) help(w io.Writer) {
	fmt.Fprintf(w, "Usage: %s\n\n  %s.\n\nOptions:\n\n", strings.TrimSpace("serf "+c.name+" "+c.arguments), c.summary)
	c.flags.VisitAll(func(f *flag.Flag) {
		if f.Usage != "" {
			fmt.Fprintf(w, "  -%-24s %s\n", f.Name, f.Usage)
		}
	})
}

// prefixedError is an error with what Serf says before it.
type prefixedError struct {
	prefix string
	err    error
}

func (f prefixedError) Unwrap() error { return f.err }

func (f prefixedError) Error() string {
	// Serf connects first, and we with the first call.
	var dial *net.OpError
	if errors.As(f.err, &dial) && dial.Op == "dial" {
		return "Error connecting to Serf agent: " + dial.Error()
	}
	return f.prefix + ": " + serf.Message(f.err)
}

func withPrefix(what string, err error) error {
	if err == nil {
		return nil
	}
	return prefixedError{what, err}
}

func (c *call) connectAsSerf() (serf.Agent, error) {
	agent, err := c.Connect(c.rpcAddr)
	return agent, withPrefix("Error connecting to Serf agent", err)
}

// open reads the flags and connects, for a command that checks nothing in between.
func (c *call) open() (serf.Agent, error) {
	if err := c.parseFlags(); err != nil {
		return serf.Agent{}, err
	}
	return c.connectAsSerf()
}

// printResultAs writes a result in a format that Serf has.
func (c *call) printResultAs(format string, result any, text func() string) error {
	switch format {
	case "text":
		c.printSerfLine("%s", strings.TrimSpace(text()))
		return nil
	case "json":
		encoded, err := json.MarshalIndent(result, "", "  ")
		c.printSerfLine("%s", encoded)
		return err
	}
	return fmt.Errorf("Encoding error: Invalid output format \"%s\"", format)
}

// formatColumns aligns rows as Serf does.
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

// parsePairs reads NAME=VALUE arguments.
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
