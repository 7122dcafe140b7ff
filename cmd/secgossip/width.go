package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/term"
)

// outputWidth returns the number of columns of the terminal at stdout, or 0 if stdout is not a terminal.
func (e *env) outputWidth() int {
	fd, ok := terminalOf(e.stdout)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(fd)
	if err != nil {
		return 0
	}
	return width
}

// widthOf estimates the number of columns that text occupies. It counts two columns for each non-Latin character.
func widthOf(text string) (columns int) {
	for _, r := range text {
		columns += widthOfRune(r)
	}
	return columns
}

func widthOfRune(r rune) int {
	if r > 0x2ff {
		return 2
	}
	return 1
}

// cutToWidth truncates a line to width columns.
func cutToWidth(line string, width int) string {
	columns := 0
	for i, r := range line {
		if columns += widthOfRune(r); columns > width {
			return line[:i]
		}
	}
	return line
}

// shorten truncates text to width columns, and marks a truncation with "...".
func shorten(text string, width int) string {
	if widthOf(text) <= width {
		return text
	}
	return cutToWidth(text, width-3) + "..."
}

// wrap breaks text at spaces into at most the given number of lines, and indents all lines after the first.
// The last line may exceed width.
func wrap(text string, width, lines int) (all []string) {
	for len(all) < lines-1 && widthOf(text) > width {
		end := strings.LastIndexByte(cutToWidth(text, width+1), ' ')
		if end <= len(wrapIndent) {
			break // a single word is longer than a line
		}
		all = append(all, text[:end])
		text = wrapIndent + text[end+1:]
	}
	return append(all, text)
}

const wrapIndent = "  "

// withLabels moves the headings into the cells, as in "name: web", if the table is wider than the terminal.
// Otherwise it returns rows unchanged.
func withLabels(rows [][]string, width int) [][]string {
	if len(lineBreaks(columnWidths(rows), width)) == 0 {
		return rows
	}
	var out [][]string
	for _, row := range rows[1:] {
		labelled := make([]string, len(row))
		for i, cell := range row {
			labelled[i] = strings.ToLower(rows[0][i]) + ": " + cell
		}
		out = append(out, labelled)
	}
	return out
}

// writeTableWithin is like writeTable, but moves columns that exceed width to indented lines below each row.
// A width of 0 means unlimited.
func writeTableWithin(w io.Writer, rows [][]string, width int) {
	widths := columnWidths(rows)
	breaks := lineBreaks(widths, width)
	if len(breaks) == 0 {
		writeTable(w, rows)
		return
	}
	for _, row := range rows {
		line := ""
		for i, cell := range row {
			if slices.Contains(breaks, i) {
				printLine(w, line)
				line = wrapIndent
			}
			if cell != "" || line != wrapIndent {
				line += cell + strings.Repeat(" ", widths[i]-widthOf(cell)+columnGap)
			}
		}
		printLine(w, line)
	}
}

// printLine prints a line unless it is blank.
func printLine(w io.Writer, line string) {
	if line = strings.TrimRight(line, " "); line != "" {
		fmt.Fprintln(w, line)
	}
}

const columnGap = 2

func columnWidths(rows [][]string) (widths []int) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], widthOf(cell))
		}
	}
	return widths
}

// lineBreaks returns the indexes of the columns that must begin a new line at this terminal width.
func lineBreaks(widths []int, width int) (breaks []int) {
	used := 0
	for i, column := range widths {
		if width > 0 && i > 0 && used+column > width {
			breaks, used = append(breaks, i), len(wrapIndent)
		}
		used += column + columnGap
	}
	return breaks
}
