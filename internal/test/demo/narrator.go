package main

import (
	"context"
	"fmt"
	"io"
	"strings"
)

// narrator prints the text of the demo. A write error fails the demo.
type narrator struct {
	output io.Writer
	fail   context.CancelCauseFunc
	steps  int
}

// beginStep prints a blank line and the numbered sentence of the next step. Each argument is a line of the sentence.
func (n *narrator) beginStep(lines ...string) {
	n.steps++
	number := fmt.Sprintf("%d. ", n.steps)
	indent := strings.Repeat(" ", len(number))
	n.printLine("")
	n.printLine("%s%s", number, strings.Join(lines, "\n"+indent))
}

// printLine prints one formatted line.
func (n *narrator) printLine(format string, args ...any) {
	if _, err := fmt.Fprintf(n.output, format+"\n", args...); err != nil {
		n.fail(fmt.Errorf("cannot write the output: %w", err))
	}
}
