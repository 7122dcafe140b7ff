package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// narrator prints the text of the demo. A write error fails the demo.
type narrator struct {
	output io.Writer
	fail   context.CancelCauseFunc
	steps  int
}

// beginStep prints the first line of the next numbered section of the demo.
func (n *narrator) beginStep(format string, args ...any) {
	n.steps++
	n.line(fmt.Sprintf("%d. ", n.steps), format, args)
}

// printLine prints a line of explanation, indented if a step has begun.
func (n *narrator) printLine(format string, args ...any) {
	indent := "   "
	if n.steps == 0 {
		indent = ""
	}
	n.line(indent, format, args)
}

// printResult prints an observed result.
func (n *narrator) printResult(format string, args ...any) { n.line("     ", format, args) }

func (n *narrator) line(indent, format string, args []any) {
	if _, err := fmt.Fprintf(n.output, indent+format+"\n", args...); err != nil {
		n.fail(fmt.Errorf("writing the output: %w", err))
	}
}

// fire fires an event as the client named "memo" and records its payload.
func (c *cluster) fire(ctx context.Context, name, payload string) error {
	if _, err := c.Ask(ctx, memo, c.nodes[0], "event", "--coalesce=false", name, payload); err != nil {
		return err
	}
	c.firedPayloads = append(c.firedPayloads, payload)
	return nil
}

// showOutputs waits until all handlers have written their output, and prints the output for the last event.
func (c *cluster) showOutputs(ctx context.Context, n *narrator) error {
	for _, node := range c.nodes {
		err := lab.Await(ctx, func(context.Context) error { return errors.Join(lab.CheckRunning(c.nodes), c.checkOutput(node)) })
		if err != nil {
			return err
		}
		n.printResult("%s", c.expectedLine(node, c.firedPayloads[len(c.firedPayloads)-1]))
	}
	if err := lab.Await(ctx, func(context.Context) error { return c.checkGrantedFile() }); err != nil {
		return err
	}
	lines, err := lab.ReadLines(c.writableDir)
	if err != nil {
		return err
	}
	n.printLine("%s, which handler.sh writes on all three: %s", c.writableDir, strings.Join(lines, " "))
	return nil
}

// expectedLine returns the line that reportScript writes on a node.
func (c *cluster) expectedLine(node *lab.Node, payload string) string {
	return fmt.Sprintf("%s: as uid %d, read %q", node.Name, c.Handlers.UID, payload)
}

// checkOutput returns an error unless a node's handler has run for exactly the fired events, in order.
func (c *cluster) checkOutput(node *lab.Node) error {
	got, err := lab.ReadLines(c.Output(node.Name))
	if err != nil {
		return err
	}
	var want []string
	for _, payload := range c.firedPayloads {
		want = append(want, c.expectedLine(node, payload))
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("output of %s's handler: got %q, want %q", node.Name, got, want)
	}
	return nil
}

// checkGrantedFile verifies the lines that handler.sh has written on the three nodes, in any order. Each run
// writes the payload and a line with a literal \n, because bash's echo does not expand it.
func (c *cluster) checkGrantedFile() error {
	got, err := lab.ReadLines(c.writableDir)
	if err != nil {
		return err
	}
	var want []string
	for _, payload := range c.firedPayloads {
		for range c.nodes {
			want = append(want, payload, `\n`)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s: got, sorted, %q, want %q", c.writableDir, got, want)
	}
	return nil
}

// lastLines is the number of log lines per agent that are shown when the demo fails.
const lastLines = 15

// showLogs prints the end of each agent's log.
func (c *cluster) showLogs(out io.Writer) {
	for _, node := range c.nodes {
		lines, err := lab.ReadLines(c.Log(node.Name))
		if err != nil {
			continue // the agent was never started
		}
		fmt.Fprintf(out, "the log of %s ends:\n", node.Name)
		for _, line := range lines[max(0, len(lines)-lastLines):] {
			fmt.Fprintf(out, "  %s\n", line)
		}
	}
}
