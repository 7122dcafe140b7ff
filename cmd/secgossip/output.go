package main

import (
	"encoding/json"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
)

// output is stdout. It notes the first failure to write: a result that nobody got is a
// command that failed.
type output struct {
	io.Writer
	err error
}

// fileOf returns the file that the output of a command goes to, if it is one.
func fileOf(w io.Writer) (*os.File, bool) {
	if counted, is := w.(*output); is {
		w = counted.Writer
	}
	file, ok := w.(*os.File)
	return file, ok
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.Writer.Write(p)
	if err != nil && o.err == nil {
		o.err = err
	}
	return n, err
}

// printResult writes a result: as JSON when asked for, else as text.
func (e *env) printResult(v any, text func(w io.Writer)) error {
	if !e.json {
		text(e.stdout)
		return nil
	}
	encoder := json.NewEncoder(e.stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// writeTable writes rows in columns.
func writeTable(w io.Writer, rows [][]string) {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	for _, row := range rows {
		io.WriteString(t, strings.Join(row, "\t")+"\n")
	}
	t.Flush()
}

// safeText makes text that came from the network fit for a terminal: with anything
// unprintable in it, it is shown quoted and escaped.
func safeText(s string) string {
	for _, r := range s {
		if !isSafe(r) {
			return strconv.QuoteToASCII(s)
		}
	}
	return s
}

func isSafe(r rune) bool { return unicode.IsPrint(r) && r != unicode.ReplacementChar }

// formatDate is a time as people read it.
func formatDate(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// safeLines is safe for each line of a text of several.
func safeLines(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = safeText(line)
	}
	return strings.Join(lines, "\n  ")
}
