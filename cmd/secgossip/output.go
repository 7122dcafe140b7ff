package main

import (
	"bufio"
	"encoding/json"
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

// fileOf returns the file that w writes to, if there is such a file.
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
