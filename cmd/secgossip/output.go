package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
)

// output wraps stdout and records the first write error, so that a command fails if its result is lost.
type output struct {
	io.Writer
	err error
}

// fileOf returns the file of a standard stream, if there is such a file.
func fileOf(stream any) (*os.File, bool) {
	if counted, ok := stream.(*output); ok {
		stream = counted.Writer
	}
	file, ok := stream.(*os.File)
	return file, ok
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.Writer.Write(p)
	if err != nil && o.err == nil {
		o.err = err
	}
	return n, err
}

// printResult prints v as JSON if --json is set, and otherwise calls text.
func (e *env) printResult(v any, text func(w io.Writer)) error {
	if !e.json {
		text(e.stdout)
		return nil
	}
	encoder := json.NewEncoder(e.stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// printText prints a line of the text output. It prints nothing if --json is set.
func (e *env) printText(format string, args ...any) {
	if !e.json {
		fmt.Fprintf(e.stdout, format+"\n", args...)
	}
}

// printJSON prints v if --json is set. It is for commands that print their text with printText.
func (e *env) printJSON(v any) error { return e.printResult(v, func(io.Writer) {}) }

// printRecord prints one line of a stream: v if --json is set, and otherwise the result of text.
func (e *env) printRecord(v any, text func() string) error {
	if e.json {
		return json.NewEncoder(e.stdout).Encode(v)
	}
	_, err := fmt.Fprintln(e.stdout, text())
	return err
}

// writeTable writes rows in aligned columns.
func writeTable(w io.Writer, rows [][]string) {
	buffered := bufio.NewWriter(w) // tabwriter writes each cell and each gap separately
	t := tabwriter.NewWriter(buffered, 0, 4, 2, ' ', 0)
	for _, row := range rows {
		io.WriteString(t, strings.Join(row, "\t")+"\n")
	}
	t.Flush()
	buffered.Flush()
}

// safeText makes untrusted text safe to print on a terminal. If s contains an unprintable character, the
// result is quoted and escaped.
func safeText(s string) string {
	for _, r := range s {
		if !isSafe(r) {
			return strconv.QuoteToASCII(s)
		}
	}
	return s
}

func isSafe(r rune) bool { return unicode.IsPrint(r) && r != unicode.ReplacementChar }

// formatDate formats a time in UTC, to the minute.
func formatDate(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// safeLines applies safeText to each line of s, and indents all lines after the first.
func safeLines(s string) string {
	return strings.Join(convertAll(strings.Split(s, "\n"), safeText), "\n  ")
}

// warn prints a warning on stderr.
func (e *env) warn(text string, args ...any) {
	fmt.Fprintln(e.stderr, "secgossip: "+e.hint(text, args...))
}
